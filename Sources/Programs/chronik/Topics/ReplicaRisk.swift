import KafkaClient

/// The warning of `topic create` and `topic describe` about topics with one replica.
enum ReplicaRisk {
    /// Prints nothing without such topics, or if clients see only one broker.
    static func warn(ofSingleReplicas topics: [String], _ client: BatchClient) {
        let nodes = client.cluster.routes.brokers.keys.sorted()
        guard let first = topics.first, nodes.count > 1, client.context.target.isChronik else {
            return
        }
        let three = nodes.prefix(3).map { "\($0)" }.joined(separator: ",")
        let remedy =
            nodes.count >= 3
            ? "Add replicas, as in `chronik cluster reassign \(first) --to \(three)`."
            : "Once three nodes are up, add replicas with `chronik cluster reassign`."
        client.context.output.warn(
            "With one replica, one node's failure stops or loses a partition:"
                + " \(abridged(topics)). \(remedy)"
        )
    }
}
