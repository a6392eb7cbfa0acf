import Bytes
import ClusterMetadata
import ControlPlane
import JSONParsing
import KafkaMessages
import KafkaWire
import NodeCore
import Platform

/// Brings the differences of a link's last round from the metadata leader to any node.
///
/// The request is the link's id. The response is a JSON list, or `null` before the first round.
struct FindingsCall: NodeCallHandler {
    private static let call = NodeCall(
        .linkFindings,
        request: KafkaUUID.layout.ignoringTrailingBytes,
        response: .lossyText
    )

    let cluster: ClusterState
    let board: LinkIssues

    var routes: [any NodeCallRoute] {
        [Self.call.route { id, _ in json(of: id).text }]
    }

    private func json(of link: KafkaUUID) -> JSONValue {
        board[link].differences.map { .array($0.map(\.json)) } ?? .null
    }

    /// `nil` if the leader has none or cannot be asked, as below feature level 4.
    func differences(of link: ClusterLink) async -> [Difference]? {
        guard let leader = await cluster.metadata.leader else { return nil }
        guard leader != cluster.nodeID else { return board[link.id].differences }
        guard cluster.image.featureLevel >= .level4, cluster.isLive(leader) else { return nil }
        let text = try? await cluster.network?.send(
            Self.call,
            link.id,
            to: leader,
            within: .seconds(2)
        )
        let json = text.flatMap { try? JSONReader.parse($0[...]) }
        return json?.arrayValue?.compactMap(Difference.init(json:))
    }
}
