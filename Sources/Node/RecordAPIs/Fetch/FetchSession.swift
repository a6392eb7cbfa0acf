import Bytes
import KafkaMessages
import KafkaProtocol
import Partitions

/// The partitions of one incremental fetch session, in the order in which they are read.
///
/// A fetch hashes only the partitions that its request names.
final class FetchSession {
    struct Key: Hashable {
        let topic: String
        let topicID: KafkaUUID
        let index: Int32
    }

    private struct Entry {
        var partition: FetchPlan.Partition
        /// What the last response said of it; `nil` before the first, and after an error.
        var sent: (highWatermark: Int64, lastStableOffset: Int64, logStartOffset: Int64)?
    }

    let usesTopicIDs: Bool
    /// The epoch that the next request must have.
    private(set) var epoch: Int32 = 1
    private(set) var lastUsed: Int64
    private var entries: [Entry] = []
    // Both hold indices of `entries`, each once.
    private var indexByKey: [Key: Int] = [:]
    private var order: [Int] = []
    /// Empty between calls of ``moveServedLast(_:)``, which keeps its memory.
    private var served: [Int] = []

    init(usesTopicIDs: Bool, at now: Int64) {
        self.usesTopicIDs = usesTopicIDs
        lastUsed = now
    }

    var count: Int { entries.count }

    func advance(at now: Int64) {
        epoch = epoch == Int32.max ? 1 : epoch + 1
        lastUsed = now
    }

    /// Updates the partitions that it has, and adds the others at the end.
    func put(_ partitions: [FetchPlan.Partition]) {
        for partition in partitions {
            let key = Key(partition)
            if let index = indexByKey[key] {
                entries[index].partition = partition
            } else {
                indexByKey[key] = entries.count
                order.append(entries.count)
                entries.append(Entry(partition: partition))
            }
        }
    }

    func forget(_ topics: [FetchRequest.ForgottenTopic]) {
        for topic in topics {
            for index in topic.partitions {
                indexByKey[Key(topic: topic.topic, topicID: topic.topicId, index: index)] = nil
            }
        }
        guard indexByKey.count < entries.count else { return }
        entries = order.map { entries[$0] }.filter { indexByKey[Key($0.partition)] != nil }
        order = Array(entries.indices)
        served = []
        for index in order { indexByKey[Key(entries[index].partition)] = index }
    }

    /// Replaces `partitions` by those of the session, in its order.
    func listPartitions(in partitions: inout [FetchPlan.Partition]) {
        partitions.removeAll(keepingCapacity: true)
        partitions.reserveCapacity(order.count)
        for index in order { partitions.append(entries[index].partition) }
    }

    /// Notes what a fetch found for the partition at `place` in the order.
    ///
    /// - Returns: Whether the client does not know it yet.
    func note(_ outcome: ReadOutcome, at place: Int) -> Bool {
        let index = order[place]
        let offsets = (outcome.highWatermark, outcome.lastStableOffset, outcome.logStartOffset)
        if outcome.records.isEmpty, !outcome.mustBeTold, let sent = entries[index].sent,
            sent == offsets
        {
            return false
        }
        entries[index].sent = outcome.error == .none ? offsets : nil
        return true
    }

    /// Partitions that returned records are read last the next time, so that none starves.
    ///
    /// - Parameter results: One per partition, in the session's order.
    func moveServedLast(_ results: [FetchResult]) {
        var unserved = 0
        for place in order.indices {
            let index = order[place]
            if results[place].outcome.records.isEmpty {
                order[unserved] = index
                unserved += 1
            } else {
                served.append(index)
            }
        }
        for place in served.indices { order[unserved + place] = served[place] }
        served.removeAll(keepingCapacity: true)
    }
}

extension FetchSession.Key {
    init(_ partition: FetchPlan.Partition) {
        self.init(topic: partition.topic, topicID: partition.topicID, index: partition.index)
    }
}
