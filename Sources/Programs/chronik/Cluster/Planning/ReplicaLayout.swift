import KafkaProtocol

/// Which nodes hold the replicas of each partition, once the reassignments under way are complete.
struct ReplicaLayout: Equatable {
    struct Node: Equatable {
        enum State { case up, down, draining }

        let id: Int32
        var rack: String?
        var state = State.up
    }

    struct Partition: Equatable {
        let id: TopicPartition
        /// The preferred leader first.
        var replicas: [Int32]
    }

    var nodes: [Node]
    var partitions: [Partition]

    /// The number of racks that the replicas are in; a node without a rack counts as its own.
    func rackCount(of replicas: [Int32]) -> Int {
        let racks = replicas.compactMap { id in nodes.first { $0.id == id }?.rack }
        return Set(racks).count + replicas.count - racks.count
    }
}

/// One reassignment; if it only changes the order, it copies nothing.
struct PartitionMove: Equatable {
    let partition: TopicPartition
    let from: [Int32]
    let to: [Int32]

    var added: [Int32] { to.filter { !from.contains($0) } }
}
