import Bytes
import ClusterMetadata
import ControlPlane
import JSONParsing
import KafkaWire
import NodeCore
import Platform

/// Brings the differences of a link's last round from the metadata leader to any node.
///
/// The request is the link's id. The response is a JSON list, or `null` before the first round.
struct FindingsCall: NodeCallHandler {
    static let operations: [NodeOperation] = [.linkFindings]

    let cluster: ClusterState
    let board: LinkIssues

    func serve(_ call: NodeCall) async -> ByteSlice? {
        var reader = ByteReader(call.payload)
        guard let id = try? reader.readUUID() else { return nil }
        let json = board[id].differences.map { JSONValue.array($0.map(\.json)) } ?? .null
        return ByteSlice(json.text)
    }

    /// `nil` if the leader has none or cannot be asked, as below feature level 4.
    func differences(of link: ClusterLink) async -> [Difference]? {
        guard let leader = await cluster.metadata.leader else { return nil }
        guard leader != cluster.nodeID else { return board[link.id].differences }
        guard cluster.image.featureLevel >= .level4, cluster.hears(leader) else { return nil }
        var writer = ByteWriter(capacity: 16)
        writer.write(link.id)
        let bytes = try? await cluster.network?
            .call(leader, .linkFindings, writer.finishContiguous(), within: .seconds(2))
        let json = bytes.flatMap {
            try? JSONReader.parse(String(decoding: $0.array, as: UTF8.self)[...])
        }
        return json?.arrayValue?.compactMap(Difference.init(json:))
    }
}
