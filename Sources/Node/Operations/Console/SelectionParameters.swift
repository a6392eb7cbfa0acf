import Admin
import ClusterMetadata
import KafkaProtocol
import NodeCore

extension MetadataImage.Topic {
    func require(partitions indexes: [Int32]) throws(ConsoleError) {
        if let unknown = indexes.first(where: { partitions[checked: $0] == nil }) {
            throw ConsoleError(404, "there is no partition \(name)-\(unknown)")
        }
    }
}

extension ConsoleParameters {
    /// The `partitions` in ascending order; all by default.
    func partitions(of topic: MetadataImage.Topic) throws(ConsoleError) -> [Int32] {
        let chosen =
            has("partitions") ? try partitions("partitions") : topic.partitions.map(\.index)
        try topic.require(partitions: chosen)
        return chosen
    }

    /// The one `node`; all by default.
    func nodes(among all: [NodeID]) throws(ConsoleError) -> [NodeID] {
        guard has("node") else { return all }
        let node = NodeID(Int32(try integer("node", in: 0...Int(Int32.max))))
        guard all.contains(node) else {
            let known = all.map { "\($0)" }.joined(separator: ", ")
            throw ConsoleError(404, "there is no node \(node); expected one of \(known)")
        }
        return [node]
    }
}
