import Bytes
import KafkaProtocol
import KafkaWire
import Platform

/// The mirroring state of one topic of a link.
///
///     rejoining -> mirroring <-> paused
///                  mirroring <-> promoting(draining) -> promoting(committing) -> promoted
///     all but the last two -> failed; a forced promotion begins at committing, from any of those
package struct TopicMirror: Sendable, Equatable {
    package enum State: Sendable, Equatable {
        case mirroring
        case paused
        case failed(TopicFailure)
        /// A local topic from which the source was promoted at these offsets, by partition. It is
        /// read-only, and is fetched once no partition turns out to be longer.
        case rejoining(offsets: [Offset], promotedAt: WallTime, mayMoveAside: Bool)
        case promoting(Promotion)
        case promoted(PromotionResult)
    }

    package static let maxReasonBytes = 1_024

    package let linkID: KafkaUUID
    /// Zero if the source has no topic ids.
    package let sourceTopicID: KafkaUUID
    /// The topic was written here before, so its groups may have had members here.
    package let wasPrimary: Bool
    package var state: State

    package init(
        linkID: KafkaUUID,
        sourceTopicID: KafkaUUID,
        wasPrimary: Bool = false,
        state: State = .mirroring
    ) {
        self.linkID = linkID
        self.sourceTopicID = sourceTopicID
        self.wasPrimary = wasPrimary
        self.state = state
    }

    package var isReadOnly: Bool {
        if case .promoted = state { false } else { true }
    }

    /// Whether the promotion is irreversible: it is committing or complete.
    package var isCommitted: Bool {
        switch state {
        case .promoting(let promotion): promotion.step == .committing
        case .promoted: true
        case .mirroring, .paused, .failed, .rejoining: false
        }
    }
}

/// A cut-over in progress; topics with an equal promotion become writable together.
package struct Promotion: Sendable, Equatable {
    /// The raw values are stored.
    package enum Step: UInt8, Sendable, BinaryCodable {
        /// Still fetched, until the source is idle and both sides agree; can be cancelled.
        case draining = 1
        /// Each partition aborts its open transactions and commits its promotion; irreversible.
        case committing = 2
    }

    package let startedAt: WallTime
    /// A failover, which does not need the source.
    package let isForced: Bool
    package var step: Step

    package init(startedAt: WallTime, isForced: Bool) {
        self.startedAt = startedAt
        self.isForced = isForced
        step = isForced ? .committing : .draining
    }
}

/// Where a topic stopped being a mirror.
package struct PromotionResult: Sendable, Equatable {
    package struct Partition: Sendable, Equatable {
        /// The end of what was mirrored; abort markers and new records follow.
        package let offset: Offset
        /// The source's end at the promotion; -1 if the source did not respond then.
        package let sourceEnd: Offset
        /// The highest end ever seen on the source; -1 if none was.
        package let lastSeenEnd: Offset

        package init(offset: Offset, sourceEnd: Offset, lastSeenEnd: Offset = -1) {
            self.offset = offset
            self.sourceEnd = max(-1, sourceEnd)
            self.lastSeenEnd = sourceEnd >= 0 ? sourceEnd : min(max(-1, lastSeenEnd), .max - 1)
        }
    }

    package struct AbortedTransaction: Sendable, Equatable {
        package let partition: Int32
        package let producerID: Int64
        package let firstOffset: Offset

        package init(partition: Int32, producerID: Int64, firstOffset: Offset) {
            self.partition = partition
            self.producerID = producerID
            self.firstOffset = firstOffset
        }
    }

    package static let maxListedTransactions = 1_000

    package var time: WallTime
    package var isForced: Bool
    /// In the order of their index.
    package var partitions: [Partition]
    /// The first ``maxListedTransactions`` of ``abortedCount``.
    package var aborted: [AbortedTransaction]
    package var abortedCount: Int32
    /// The number of earlier offsets that the source had and the mirror lacked; 0 below
    /// ``FeatureLevel/level5``.
    package var missing: Int64 = 0

    package init(
        time: WallTime,
        isForced: Bool,
        partitions: [Partition],
        aborted: [AbortedTransaction] = []
    ) {
        self.time = time
        self.isForced = isForced
        self.partitions = partitions
        self.aborted = Array(aborted.prefix(Self.maxListedTransactions))
        abortedCount = Int32(clamping: aborted.count)
    }

    /// The number of offsets that were seen on the source but not mirrored; the source may have
    /// more.
    package var lostAtLeast: Int64 {
        partitions.reduce(missing) { sum, partition in
            let copied = max(0, partition.offset)
            return sum + min(max(copied, partition.lastSeenEnd) - copied, .max - sum)
        }
    }
}
