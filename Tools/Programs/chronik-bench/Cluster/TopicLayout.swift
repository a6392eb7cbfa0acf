import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Which broker leads which partition of the topic, as one metadata response had it.
struct TopicLayout: Sendable {
    let topic: String
    let partitionCount: Int
    /// The brokers that lead a partition, in order of their ids, with the partitions that they
    /// lead.
    let leaders: [(address: SocketAddress, partitions: [Int32])]

    /// Reads the layout, in which partitions without a leader are counted but not listed.
    static func read(
        _ topic: String,
        from cluster: ClusterClient
    ) async throws(ClientError) -> TopicLayout {
        let response = try await cluster.metadata(of: [topic])
        let found = try response.topic(topic)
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
        in cluster: ClusterClient
    ) async throws(ClientError) -> [Int32: Int64] {
        guard partitionCount > 0, partitions.count == partitionCount else {
            throw .refused(.leaderNotAvailable, "topic \(topic)")
        }
        let lookup = OffsetLookup(place == .latest ? .latest : .earliest, in: cluster)
        let all = partitions.map { TopicPartition(topic: topic, partition: $0) }
        let offsets = try await lookup.offsets(of: all)
        return Dictionary(uniqueKeysWithValues: offsets.map { ($0.key.partition, $0.value) })
    }
}
