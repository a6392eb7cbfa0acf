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
