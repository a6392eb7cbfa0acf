import KafkaProtocol

/// `preferred.leader.rack`: the rack whose replicas lead a topic's partitions whenever they can.
///
/// Setting the key does not reorder replicas, but new and moved partitions list that rack's first.
package enum PreferredRack {
    package static let key = "preferred.leader.rack"

    static func named(in configs: [String: String]) -> String? {
        configs[key].flatMap { $0.isEmpty ? nil : $0 }
    }

    static func check(_ rack: String, among brokers: [MetadataImage.Broker]) throws(MetadataError) {
        let racks = Set(brokers.compactMap(\.rack)).sorted()
        guard !racks.contains(rack) else { return }
        let remedy =
            racks.isEmpty
            ? "no node has a rack; set broker.rack on every node"
            : "expected one of the nodes' racks: \(racks.joined(separator: ", "))"
        throw .init(.invalidConfig, "\(key) is \(rack.quotedInput); \(remedy)")
    }
}

extension MetadataImage.Topic {
    package var preferredRack: String? { PreferredRack.named(in: configs) }
}

extension MetadataImage {
    /// Those of the nodes that are in the preferred rack of the group's topic, or else all, in order.
    package func preferredLeaders(among nodes: [NodeID], ofGroup groupID: UInt64) -> [NodeID] {
        guard let key = groups[groupID], let rack = storedTopic(key.topic)?.preferredRack else {
            return nodes
        }
        let near = nodes.filter { broker($0)?.rack == rack }
        return near.isEmpty ? nodes : near
    }

    /// The first replica in the topic's preferred rack, or else the first replica.
    package func preferredLeader(of partition: Partition) -> NodeID? {
        preferredLeaders(among: partition.assignment.target, ofGroup: partition.groupID).first
    }
}
