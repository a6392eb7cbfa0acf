import Bytes
import KafkaProtocol

/// What a recovery point holds, as read from the bucket; times are indexes of a history's events.
package struct SavedState: Sendable {
    package struct Log: Sendable {
        package let topicPartition: TopicPartition
        /// Empty for a partition that is not tiered.
        package let offsets: Range<Int64>
        package let batches: [ByteSlice]

        package init(_ topicPartition: TopicPartition, offsets: Range<Int64>, batches: [ByteSlice])
        {
            self.topicPartition = topicPartition
            self.offsets = offsets
            self.batches = batches
        }
    }

    package struct GroupOffset: Sendable, Equatable {
        package let group: String
        package let topicPartition: TopicPartition
        package let offset: Int64

        package init(group: String, _ topicPartition: TopicPartition, offset: Int64) {
            self.group = group
            self.topicPartition = topicPartition
            self.offset = offset
        }
    }

    package let name: String
    /// The point must have all that was acknowledged before this event.
    package let requestedAt: Int
    /// The point can have nothing that began with this event or later.
    package let writtenAt: Int
    package let logs: [Log]
    package let offsets: [GroupOffset]

    package init(
        name: String,
        requestedAt: Int,
        writtenAt: Int,
        logs: [Log],
        offsets: [GroupOffset]
    ) {
        self.name = name
        self.requestedAt = requestedAt
        self.writtenAt = writtenAt
        self.logs = logs
        self.offsets = offsets
    }

    package func offsets(of partition: TopicPartition) -> Range<Int64>? {
        logs.first { $0.topicPartition == partition }?.offsets
    }

    func offset(of group: String, _ partition: TopicPartition) -> Int64 {
        offsets.first { $0.group == group && $0.topicPartition == partition }?.offset ?? -1
    }
}

/// The records of a ``SavedState/Log``, with those of open transactions counted as aborted.
struct SavedRecords {
    let content: ReplicaContent
    /// By offset, the records of transactions, and whether a commit marker follows each.
    private(set) var transactional: [Int64: (entry: HistoryEvent.Entry, isCommitted: Bool)] = [:]

    init(_ log: SavedState.Log, isCompacted: Bool, skipped: [Range<Int64>] = []) {
        let (low, high) = (log.offsets.lowerBound, log.offsets.upperBound)
        content = ReplicaContent(
            0,
            log.topicPartition,
            low,
            high,
            log.batches,
            isCompacted: isCompacted,
            skipped: skipped
        )
        for (entry, marker) in content.transactional {
            transactional[entry.offset] = (entry, marker == .commit)
        }
    }

    subscript(offset: Int64) -> HistoryEvent.Entry? {
        content.records[offset] ?? transactional[offset]?.entry
    }

    /// What a `read_committed` consumer gets, by ascending offset.
    var committed: [HistoryEvent.Entry] {
        content.sortedRecords.filter { transactional[$0.offset]?.isCommitted ?? true }
    }

    var aborted: [HistoryEvent.Entry] {
        content.transactional.filter { $0.marker != .commit }.map(\.entry)
    }
}
