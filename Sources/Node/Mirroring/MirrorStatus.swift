import KafkaProtocol
import KafkaWire
import Platform

/// The status of one mirrored partition, as its leader sees it; unknown offsets are -1.
package struct MirrorStatus: Sendable, Equatable {
    package enum Phase: UInt8, Sendable {
        /// The source has not yet sent its first batch, or shown that it has none.
        case starting
        case copying
        /// Paused, failed, or being promoted.
        case stopped
        /// The log was written here; see ``NodeMirrors/follow(_:from:promotedAt:)``.
        case awaitingFollow
        case promoted
    }

    package let partition: TopicPartition
    package let topicID: KafkaUUID
    package let linkID: KafkaUUID
    package var phase: Phase
    package var logStart: Offset = -1
    /// The end of the locally committed records.
    package var logEnd: Offset = -1
    package var lastStable: Offset = -1
    package var sourceStart: Offset = -1
    /// The source's high watermark.
    package var sourceEnd: Offset = -1
    package var sourceLastStable: Offset = -1
    /// Since this replica began to lead.
    package var copiedBytes: Int64 = 0
    package var copiedOffsets: Int64 = 0
    /// Over the last five to ten seconds.
    package var bytesPerSecond: Int64 = 0
    package var offsetsPerSecond: Int64 = 0
    /// When the last fetch that got a response was sent.
    package var lastContact: WallTime?
    /// Whether ``sourceEnd`` is from the last seconds, and of the log that is copied.
    package var isSourceEndCurrent = false
    /// The latest offsets that the source deleted before they were copied.
    package var gap: Range<Offset>?
    /// A comparison with the source's records has yet to show that the copy is right.
    package var isBeingVerified = false
    package var contents = MirrorContents()
    /// Why copying is delayed at the moment; it is retried.
    package var delay: String?
    package var failure: MirrorFailure?
    package var openTransactions = 0
    /// -1 if the log never had a producer.
    package var highestProducerID: Int64 = -1
    /// The end of the mirrored batches, once the promotion has begun.
    package var promotedAt: Offset?

    package init(partition: TopicPartition, topicID: KafkaUUID, linkID: KafkaUUID, phase: Phase) {
        self.topicID = topicID
        self.partition = partition
        self.linkID = linkID
        self.phase = phase
    }

    /// In offsets; `nil` unless the source's end is current.
    package var lag: Int64? { isSourceEndCurrent ? lastKnownLag : nil }

    /// As of ``lastContact``.
    package var lastKnownLag: Int64? {
        guard sourceEnd >= 0 else { return nil }
        return max(0, sourceEnd - max(phase == .starting ? sourceStart : logEnd, 0))
    }
}

/// Why a step of a cut-over was not taken.
package enum MirrorRefusal: Error, Sendable, Equatable, CustomStringConvertible {
    /// To be tried again, maybe on another node; the step may have taken effect.
    case notLeader
    /// According to this node's metadata, which may be behind.
    case notMirrored
    case endsElsewhere(Offset)
    /// To be tried again.
    case unavailable(String)

    package var description: String {
        switch self {
        case .notLeader: "the node does not lead the partition"
        case .notMirrored: "the topic is not a mirror"
        case .endsElsewhere(let end): "the partition's own records end at offset \(end)"
        case .unavailable(let reason): reason
        }
    }
}

/// Counts what is copied, and its rate between a reading five to ten seconds old and now.
struct CopyMeter {
    private struct Reading {
        var time: MonotonicTime
        var bytes: Int64 = 0
        var offsets: Int64 = 0
    }

    private static let interval = Nanoseconds.seconds(5)

    private var total: Reading
    private var older: Reading
    private var newer: Reading

    init(at now: MonotonicTime) {
        total = Reading(time: now)
        (older, newer) = (total, total)
    }

    mutating func add(bytes: Int, offsets: Int64, at now: MonotonicTime) {
        total.time = now
        if now - newer.time >= Self.interval { (older, newer) = (newer, total) }
        total.bytes += Int64(bytes)
        total.offsets += offsets
    }

    mutating func report(to status: inout MirrorStatus, at now: MonotonicTime) {
        add(bytes: 0, offsets: 0, at: now)
        let milliseconds = max(1_000, (now - older.time).inMilliseconds.rawValue)
        (status.copiedBytes, status.copiedOffsets) = (total.bytes, total.offsets)
        status.bytesPerSecond = (total.bytes - older.bytes) * 1_000 / milliseconds
        status.offsetsPerSecond = (total.offsets - older.offsets) * 1_000 / milliseconds
    }
}
