import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import RaftRuntime
import Security

/// Lists the cluster's nodes, each with the release that it reports.
struct MemberListing: NodeCallHandler {
    let cluster: ClusterState
    let clusterName: String
    let version: String
    let health: HealthCheck
    private let releases = PeerReleases()

    var routes: [any NodeCallRoute] {
        [PeerReleases.call.route { _, _ in version }]
    }

    func members() async -> ClusterMembers {
        let releases = await releases.all(
            livePeers: cluster.network?.livePeers ?? [:],
            cluster.network
        )
        let isReady = await health.readiness() == .ready
        let image = cluster.image
        let group = await cluster.metadata.view().group.map { GroupMembers($0.membership) }
        // Until a joint change is over, nothing is decided without a majority of the old voters.
        let voters = group.map { $0.outgoing.isEmpty ? $0.voters : $0.outgoing } ?? []
        return ClusterMembers(
            clusterID: image.clusterID(named: clusterName),
            clusterUUID: image.clusterUUID.map { "\($0)" },
            nodeID: cluster.nodeID.rawValue,
            metadataLeader: await cluster.metadataLeader()?.rawValue,
            featureLevel: image.featureLevel.rawValue,
            members: cluster.nodeIDs.map { id in
                let broker = image.broker(id)
                return ClusterMembers.Member(
                    id: id.rawValue,
                    kafkaAddress: broker?.mainAddress.map(Self.text),
                    listeners: (broker?.listeners ?? []).map {
                        .init(
                            name: $0.name,
                            securityProtocol: $0.securityProtocol.rawValue,
                            address: Self.text($0.address)
                        )
                    },
                    raftAddress: raftAddress(of: id, broker),
                    rack: broker?.rack,
                    isRegistered: broker != nil,
                    isFenced: broker?.isFenced ?? false,
                    isStopping: broker?.isStopping ?? false,
                    isVoter: voters.contains(id),
                    isAlive: cluster.network == nil ? isReady : cluster.isLive(id),
                    isDraining: broker?.isDraining ?? false,
                    isCordoned: image.entityConfigs.isCordoned(id),
                    isEmptied: image.balancer.emptied.contains(id),
                    hasFailedDisk: cluster.localNode.failedDisks.contains(id),
                    version: id == cluster.nodeID ? version : releases[id],
                    maxFeatureLevel: broker?.registration.supportedLevel.rawValue
                )
            }
        )
    }

    private static func text(_ address: BrokerEndpoint) -> String {
        "\(SocketAddress(host: address.host, port: address.port))"
    }

    private func raftAddress(of id: NodeID, _ broker: MetadataImage.Broker?) -> String? {
        guard let network = cluster.network else { return nil }
        if let raft = broker?.registration.raft { return Self.text(raft) }
        return network.settings.nodes.first { $0.id == id }.map { "\($0.raft)" }
    }
}
