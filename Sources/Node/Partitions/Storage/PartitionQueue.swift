import Platform

/// A queue of partitions, which holds each at most once.
package struct PartitionQueue {
    private var queue = Queue<Partition>()
    private var members: Set<ObjectIdentifier> = []

    package init() {}

    package var isEmpty: Bool { queue.isEmpty }

    package mutating func append(_ partition: Partition) {
        if members.insert(ObjectIdentifier(partition)).inserted { queue.append(partition) }
    }

    package mutating func popFirst() -> Partition? {
        guard let first = queue.popFirst() else { return nil }
        members.remove(ObjectIdentifier(first))
        return first
    }
}
