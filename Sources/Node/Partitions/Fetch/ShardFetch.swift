import Bytes
import NodeCore
import Platform

/// The reads and watches that one connection's fetches request from one shard.
///
/// Its arrays keep their capacity from one fetch to the next.
package final class ShardFetch: @unchecked Sendable {
    // Unchecked: it belongs to the shard's loop during `perform`, and to the connection's otherwise.

    /// Whether the watches that come with the reads are set.
    package enum Watching: Sendable {
        case never
        /// Sets the watches unless the outcomes complete the fetch.
        case unlessEnough(minBytes: Int)
        case always
    }

    /// Identifies the read that an outcome belongs to.
    package struct Tag {
        package let index: Int
        /// After the read, `nil` unless the watch was set.
        package fileprivate(set) var watch: PartitionWatch?
    }

    package let shard: PartitionShard
    private let charge: RecordsCharge
    private var tags: [Tag] = []
    private var items: [ReadItem] = []
    private var outcomes: [ReadOutcome] = []

    package init(of shard: PartitionShard, charging charge: RecordsCharge) {
        self.shard = shard
        self.charge = charge
    }

    package var isEmpty: Bool { items.isEmpty }

    package func reserveCapacity(_ count: Int) {
        tags.reserveCapacity(count)
        items.reserveCapacity(count)
    }

    package func add(_ item: consuming ReadItem, at index: Int, watch: PartitionWatch?) {
        tags.append(Tag(index: index, watch: watch))
        items.append(item)
    }

    package func perform(
        _ watching: Watching,
        for list: ChangedPartitions,
        on shard: isolated PartitionShard
    ) async {
        await shard.read(items, charging: charge, into: &outcomes)
        let isWatching =
            switch watching {
            case .never: false
            case .unlessEnough(let minBytes): !hasEnough(minBytes)
            case .always: true
            }
        for index in tags.indices {
            guard isWatching, let watch = tags[index].watch else {
                tags[index].watch = nil
                continue
            }
            if let partition = shard.partition(ofGroup: items[index].groupID) {
                // The read may have been suspended since it looked at this partition.
                partition.fetches.add(watch, for: list, after: outcomes[index].changeCount)
            } else {
                list.add(watch)
            }
        }
    }

    /// Hands over the outcomes and keeps no reference to their records, so that the caller can free
    /// them.
    package func drain(_ body: (Tag, inout ReadOutcome) -> Void) {
        for index in outcomes.indices {
            // A batch that is larger than expected may still be within the limits.
            if case .overlapping(let bytes) = items[index].mode, bytes < items[index].maxBytes,
                outcomes[index].records.isEmpty, outcomes[index].isFinal
            {
                outcomes[index].omission = .deferred(bytes: items[index].maxBytes)
            }
            body(tags[index], &outcomes[index])
        }
        tags.removeAll(keepingCapacity: true)
        items.removeAll(keepingCapacity: true)
        outcomes.removeAll(keepingCapacity: true)
    }

    /// Ends a fetch.
    package func end() {
        tags.emptyForNextFetch()
        items.emptyForNextFetch()
        outcomes.emptyForNextFetch()
    }

    private func hasEnough(_ minBytes: Int) -> Bool {
        var bytes = 0
        for index in outcomes.indices {
            if outcomes[index].mustBeReported || outcomes[index].isFinal { return true }
            bytes += outcomes[index].recordBytes
        }
        return bytes >= minBytes
    }
}

extension Array {
    /// Empties the array, and keeps only a small capacity, since an idle connection's memory is not
    /// charged.
    @inlinable
    package mutating func emptyForNextFetch() {
        if capacity > 64 { self = [] } else if !isEmpty { removeAll(keepingCapacity: true) }
    }
}
