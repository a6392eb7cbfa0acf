import KafkaMessages
import KafkaProtocol
import Platform

/// Which broker leads which partition of the topic, as one metadata response had it.
struct TopicLayout: Sendable {
    let topic: String
    let partitionCount: Int
    /// Brokers that lead a partition, in order of their ids, with those they lead.
    let leaders: [(address: SocketAddress, partitions: [Int32])]

    /// Reads the layout, in which partitions without a leader are counted but not listed.
    static func read(
        _ topic: String,
        from cluster: ClusterClient
    ) async throws(BenchError) -> TopicLayout {
        let response = try await cluster.metadata(of: [topic])
        guard let found = response.topics.first else {
            throw .protocolViolation("metadata without the topic asked for")
        }
        try BrokerConnection.check(found.errorCode, "topic \(topic)")
        let byLeader = Dictionary(grouping: found.partitions, by: \.leaderId)
        var leaders: [(SocketAddress, [Int32])] = []
        for broker in response.brokers.sorted(by: { $0.nodeId < $1.nodeId }) {
            guard let address = broker.address, let led = byLeader[broker.nodeId] else { continue }
            leaders.append((address, led.map(\.partitionIndex).sorted()))
        }
        return TopicLayout(topic: topic, partitionCount: found.partitions.count, leaders: leaders)
    }

    /// The partitions that have a leader; those of one leader are adjacent.
    var partitions: [Int32] { leaders.flatMap(\.partitions) }

    /// Asks the leaders for an offset of every partition, which also proves that they serve.
    func offsets(
        at place: ConsumePlan.Place,
        on loop: EventLoop
    ) async throws(BenchError) -> [Int32: Int64] {
        guard partitionCount > 0, partitions.count == partitionCount else {
            throw .refused(.leaderNotAvailable, "topic \(topic)")
        }
        var offsets: [Int32: Int64] = [:]
        for leader in leaders {
            let connection = try await BrokerConnection.connect(to: leader.address, on: loop)
            defer { connection.close() }
            let version = try connection.version(of: ListOffsetsRequest.self)
            guard version >= 1 else { throw .broker("ListOffsets version 0 only") }
            let request = offsetsRequest(leader.partitions, at: place)
            let response = try await connection.call(request, version: version)
            for partition in response.topics.flatMap(\.partitions) {
                let index = partition.partitionIndex
                try BrokerConnection.check(partition.errorCode, "offsets of partition \(index)")
                offsets[index] = partition.offset
            }
        }
        if let missing = partitions.first(where: { offsets[$0] == nil }) {
            throw .protocolViolation("ListOffsets without partition \(missing)")
        }
        return offsets
    }

    private func offsetsRequest(
        _ partitions: [Int32],
        at place: ConsumePlan.Place
    ) -> ListOffsetsRequest {
        var wanted = ListOffsetsRequest.ListOffsetsTopic()
        wanted.name = topic
        wanted.partitions = partitions.map {
            var partition = ListOffsetsRequest.ListOffsetsPartition()
            partition.partitionIndex = $0
            partition.timestamp = place.rawValue
            return partition
        }
        var request = ListOffsetsRequest()
        request.replicaId = -1
        request.topics = [wanted]
        request.timeoutMs = 30_000
        return request
    }
}
