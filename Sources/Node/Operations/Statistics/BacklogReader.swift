import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Synchronization

/// Finds the ``Backlog`` behind offsets of the partitions that this node leads.
///
/// The timestamps of records in segments are read on a worker for at most ``diskTimeout``, and
/// cached: a group that has stopped asks for the same offset at every scrape.
final class BacklogReader: Sendable {
    static let diskTimeout = Nanoseconds.milliseconds(250)
    private static let maxCached = 65_536

    private let shards: [PartitionShard]
    private let disk: TimedWorkers
    private let clock: any Clock
    /// Keyed by the offset at which the search began, which is not below the log's start.
    private let cache = Mutex<[OffsetReference: NextRecordLookup.Outcome]>([:])

    init(shards: [PartitionShard], disk: TimedWorkers, clock: any Clock) {
        self.shards = shards
        self.disk = disk
        self.clock = clock
    }

    /// One element per offset; `nil` where this node does not lead.
    func backlogs(of offsets: [OffsetReference]) async -> [Backlog?] {
        var found: [OffsetReference: LeaderReading] = [:]
        for shard in shards {
            let own = offsets.filter {
                Placement.loop(of: $0.raftGroupID, of: shards.count) == shard.loop.index
            }
            if !own.isEmpty {
                found.merge(await LeaderReading.read(own, on: shard)) { first, _ in first }
            }
        }
        await readSegments(offsets.compactMap { found[$0] })
        let now = clock.wall
        let cached = cache.withLock { $0 }
        return offsets.map { offset in
            guard let reading = found[offset] else { return nil }
            let next = reading.lookup.time(given: cached[reading.start])
            let age: Milliseconds? =
                switch next {
                case .noRecord: 0
                case .at(let time) where time >= 0: Milliseconds(max(0, now.rawValue - time))
                case .at, .unknown: nil
                }
            return Backlog(
                endOffset: reading.endOffset,
                milliseconds: age,
                firstOffset: reading.start.offset,
                isExhausted: next == .noRecord
            )
        }
    }

    private func readSegments(_ readings: [LeaderReading]) async {
        let missing = cache.withLock { cache in
            readings.filter { $0.lookup.needsDisk(given: cache[$0.start]) }
        }
        guard !missing.isEmpty else { return }
        let deadline = clock.monotonic + Self.diskTimeout
        _ = await disk.run(timeout: Self.diskTimeout) { [self] in
            cache.withLock { if $0.count + missing.count > Self.maxCached { $0 = [:] } }
            for reading in missing where clock.monotonic < deadline {
                // Errors are ignored here, because consumers' reads and the scrubber report damage.
                guard let outcome = try? reading.lookup.perform() else { continue }
                cache.withLock { $0[reading.start] = outcome }
            }
        }
    }
}

private struct LeaderReading: Sendable {
    let start: OffsetReference
    let endOffset: Offset
    let lookup: NextRecordLookup

    static func read(
        _ offsets: [OffsetReference],
        on shard: isolated PartitionShard
    ) -> [OffsetReference: LeaderReading] {
        var readings: [OffsetReference: LeaderReading] = [:]
        for asked in offsets {
            guard let partition = shard.partition(ofGroup: asked.raftGroupID),
                partition.checkLeadership(clientEpoch: -1) == nil
            else { continue }
            let lookup = partition.log.lookUpNextRecord(from: asked.offset)
            readings[asked] = LeaderReading(
                start: .init(raftGroupID: asked.raftGroupID, offset: lookup.start),
                endOffset: partition.log.logEndOffset,
                lookup: lookup
            )
        }
        return readings
    }
}
