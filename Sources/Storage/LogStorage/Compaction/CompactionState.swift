import Bytes
import KafkaProtocol
import Platform

/// A leader's decision on compaction, as a Raft entry carries it.
///
/// Applying it moves offsets forward only, so a repeated or outdated command changes nothing.
package struct CompactionCommand: Sendable, Equatable, BinaryCodable {
    /// Below this offset only the last record of each key stays.
    package var upTo: Offset
    /// Tombstones below this offset are dropped.
    package var dropBefore: Offset
    /// The offset below which every live replica had reported its log clean at `time`.
    package var cleanEverywhere: Offset
    /// The time of the decision, on the leader's clock.
    package var time: ClusterTime

    package init(upTo: Offset, dropBefore: Offset, cleanEverywhere: Offset, time: ClusterTime) {
        self.upTo = upTo
        self.dropBefore = dropBefore
        self.cleanEverywhere = cleanEverywhere
        self.time = time
    }

    package static let layout = Layout(
        Self.init(upTo:dropBefore:cleanEverywhere:time:),
        \.upTo,
        \.dropBefore,
        \.cleanEverywhere,
        \.time
    )
}

/// A partition's compaction state: the leader's decisions, and this replica's progress.
///
/// `dropBefore <= cleanEverywhere <= upTo` and the horizons are replicated. The other properties
/// describe the segments of the same checkpoint or snapshot.
///
///     version u8 = 1, up to i64, drop before i64, cleaned through i64,
///     tombstones dropped before i64, count u8, then per horizon: offset i64, time i64;
///     then a byte 1 if it may hold expired tombstones
package struct CompactionState: Sendable, Equatable {
    /// At `time`, every live replica was clean below `offset`.
    package struct Horizon: Sendable, Equatable {
        package let offset: Offset
        package let time: ClusterTime
    }

    static let maxHorizons = 32

    package private(set) var upTo = Offset.zero
    package private(set) var dropBefore = Offset.zero
    /// The horizons above ``dropBefore``, oldest first.
    package private(set) var horizons: [Horizon] = []
    /// No record of these segments is superseded by one below this offset.
    package var cleanedThrough = Offset.zero
    /// No tombstone at or above this offset was dropped from these segments.
    package var tombstonesDroppedBefore = Offset.zero
    /// Whether segments came from the bucket, and so may have tombstones below
    /// ``tombstonesDroppedBefore``.
    var mayHoldExpiredTombstones = false

    package init() {}

    /// Reads a log's state; a missing or unreadable state counts as never cleaned.
    ///
    /// The next command restores the decisions, since each command repeats all of them.
    package init(_ sections: CheckpointSections) {
        self = sections[.compaction].flatMap { try? Self(decoding: $0) } ?? Self()
    }

    package func store(in sections: inout CheckpointSections) { sections[.compaction] = encoded() }

    /// Below this offset tombstones are gone, or their retention time is running.
    package var cleanEverywhere: Offset { horizons.last?.offset ?? dropBefore }

    /// Whether this replica may hold a value whose tombstone other replicas drop before a consumer
    /// reads it.
    package var isStale: Bool { cleanedThrough < cleanEverywhere }

    /// The offset below which the next pass drops tombstones, whose older values must already be
    /// gone.
    var droppableBefore: Offset { min(dropBefore, cleanedThrough) }

    /// Whether the segments do not yet reflect the decisions.
    package var needsCleaning: Bool {
        cleanedThrough < upTo || tombstonesDroppedBefore < droppableBefore
            || mayHoldExpiredTombstones
    }

    /// Notes a committed decision; `logEnd` is the log's end at that entry.
    package mutating func apply(_ command: CompactionCommand, logEnd: Offset) {
        upTo = max(upTo, min(command.upTo, logEnd))
        let clean = min(command.cleanEverywhere, upTo)
        if clean > cleanEverywhere {
            // A leader whose clock is behind must not shorten the wait.
            let time = max(command.time, horizons.last?.time ?? 0)
            horizons.append(Horizon(offset: clean, time: time))
        }
        let drop = max(dropBefore, min(command.dropBefore, cleanEverywhere))
        dropBefore = drop
        horizons.removeAll { $0.offset <= drop }
        if horizons.count > Self.maxHorizons { removeClosestHorizon() }
    }

    /// Removes a horizon; its tombstones wait for the next horizon, so they are dropped later,
    /// never earlier.
    private mutating func removeClosestHorizon() {
        let all = horizons
        func span(_ index: Int) -> Int64 {
            all[index + 1].time.rawValue &- all[index - 1].time.rawValue
        }
        let closest = (1..<all.count - 1).min { span($0) < span($1) }
        if let closest { horizons.remove(at: closest) }
    }

    func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 35 + 16 * horizons.count)
        writer.write(UInt8(1))
        for offset in [upTo, dropBefore, cleanedThrough, tombstonesDroppedBefore] {
            writer.write(offset.rawValue)
        }
        writer.write(UInt8(horizons.count))
        for horizon in horizons {
            writer.write(horizon.offset.rawValue)
            writer.write(horizon.time.rawValue)
        }
        if mayHoldExpiredTombstones { writer.write(UInt8(1)) }
        return writer.finishContiguous()
    }

    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        let version: UInt8 = try reader.read()
        guard version == 1 else { throw .unsupportedVersion(Int16(version)) }
        upTo = Offset(try reader.read())
        dropBefore = Offset(try reader.read())
        cleanedThrough = Offset(try reader.read())
        tombstonesDroppedBefore = Offset(try reader.read())
        let count: UInt8 = try reader.read()
        guard count <= Self.maxHorizons else { throw .invalidLength(Int64(count)) }
        for _ in 0..<count {
            horizons.append(
                Horizon(offset: Offset(try reader.read()), time: ClusterTime(try reader.read()))
            )
        }
        if reader.remaining == 1 {
            guard try reader.read(UInt8.self) == 1 else { throw .trailingBytes(1) }
            mayHoldExpiredTombstones = true
        }
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
    }
}
