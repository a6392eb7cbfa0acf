import KafkaProtocol

/// Which nodes hold the replicas of each partition, once the reassignments under way are complete.
package struct ReplicaLayout: Equatable, Sendable {
    package struct Node: Equatable, Sendable {
        package enum State: String, Sendable {
            case up, draining
            /// It may return soon.
            case down
        }

        package let id: NodeID
        package var rack: String?
        package var state: State
        /// `nil` if it is unknown.
        package var disk: DiskCapacity?

        package init(id: NodeID, rack: String? = nil, state: State = .up, disk: DiskCapacity? = nil)
        {
            (self.id, self.rack, self.state, self.disk) = (id, rack, state, disk)
        }
    }

    package struct Partition: Equatable, Sendable {
        package enum Mobility: Sendable {
            case free
            /// It moves only off a node that is lost or removed.
            case pinned
            /// Like `pinned`. It is kept for undo and will soon be gone, so its bytes count only
            /// against the disks.
            case kept
        }

        /// Keeps the sums of all sizes, and of all rates, from overflowing.
        package static let maxAmount: Int64 = 1 << 44

        package let id: TopicPartition
        /// The preferred leader is the first in ``preferredRack``, or else the first.
        package var replicas: [NodeID]
        package var preferredRack: String?
        /// The size of its largest replica.
        package var bytes: Int64 = 0
        /// The bytes per second that its leader receives from producers and sends to consumers.
        package var traffic: Int64 = 0
        package var mobility = Mobility.free

        package init(id: TopicPartition, replicas: [NodeID]) {
            (self.id, self.replicas) = (id, replicas)
        }
    }

    package var nodes: [Node]
    package var partitions: [Partition]

    package init(nodes: [Node], partitions: [Partition]) {
        (self.nodes, self.partitions) = (nodes, partitions)
    }

    /// The number of racks that the replicas are in; a node without a rack counts as its own.
    package func rackCount(of replicas: [NodeID]) -> Int {
        let racks = replicas.compactMap { id in nodes.first { $0.id == id }?.rack }
        return Set(racks).count + replicas.count - racks.count
    }
}

/// One reassignment; if it only changes the order, it copies nothing.
package struct PartitionMove: Equatable, Sendable {
    package let partition: TopicPartition
    package let from: [NodeID]
    package let to: [NodeID]

    package init(partition: TopicPartition, from: [NodeID], to: [NodeID]) {
        (self.partition, self.from, self.to) = (partition, from, to)
    }

    package var added: [NodeID] { to.filter { !from.contains($0) } }
}
