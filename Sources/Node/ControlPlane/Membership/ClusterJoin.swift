import Bytes
import KafkaMessages
import NodeCore
import Platform
import Raft

/// Completes the settings of a node that names members instead of listing the cluster.
///
/// It runs before the data directory is opened, so a node that is refused leaves none behind.
package struct ClusterJoin {
    private static let pause = Nanoseconds.milliseconds(500)

    let broker: BrokerSettings
    let cluster: ClusterSettings
    let startup: StartupProgress
    let platform: any HostPlatform

    package init(
        broker: BrokerSettings,
        cluster: ClusterSettings,
        startup: StartupProgress,
        platform: any HostPlatform
    ) {
        self.broker = broker
        self.cluster = cluster
        self.startup = startup
        self.platform = platform
    }

    /// Waits for a member to respond, unless the data directory already knows the cluster.
    package func resolve() async throws -> (BrokerSettings, ClusterSettings) {
        let (path, files) = (self.broker.dataDirectory, platform.files)
        let properties = try DirectoryProperties.readUnlessDamaged(
            path + "/" + DirectoryLayout.propertiesName,
            files
        )
        var resolved = cluster
        let found: ClusterDescription
        if let properties, let stored = ClusterDescription.read(in: path, files) {
            found = stored
            resolved.clusterID = cluster.expectedID ?? properties.clusterID
        } else if let properties, properties.isRegistered {
            // A standalone node's directory would serve as a cluster of its own, and never join.
            if cluster.expectedID == nil, properties.hasRandomClusterID {
                throw DataDirectoryError(standalone: path, properties)
            }
            // Its metadata names the members, which may all be waiting for this node.
            found = ClusterDescription(
                clusterID: cluster.expectedID ?? properties.clusterID,
                defaultReplicationFactor: cluster.defaultReplicationFactor,
                list: MemberList()
            )
            resolved.clusterID = found.clusterID
        } else {
            found = try await ask(expecting: cluster.expectedID ?? properties?.clusterID)
            try checkID(in: found.list, directoryID: properties?.directoryID)
            resolved.clusterID = found.clusterID
        }
        resolved.knownMembers = found.list
        var broker = broker
        if cluster.inheritsReplicationFactor {
            resolved.defaultReplicationFactor = found.defaultReplicationFactor
        }
        let key = "min.insync.replicas"
        broker.brokerConfigs[key] =
            broker.brokerConfigs[key] ?? "\(resolved.defaultReplicationFactor / 2 + 1)"
        return (broker, resolved)
    }

    private func checkID(in list: MemberList, directoryID: KafkaUUID?) throws(NodeError) {
        guard let member = list.member(broker.nodeID), member.directoryID != .zero,
            member.directoryID != directoryID,
            !cluster.replacesEmptyDisk || member.raft != cluster.raftAdvertised
        else { return }
        throw .idTaken(member.id, at: "\(member.raft)")
    }

    private func ask(expecting clusterID: String?) async throws(NodeError) -> ClusterDescription {
        let nodeID = broker.nodeID
        let request = MemberRequest(
            clusterID: clusterID,
            caller: .init(id: nodeID, raft: cluster.raftAdvertised, directoryID: .zero),
            isJoining: true,
            list: MemberList()
        )
        let identity = WireSettings(
            clusterID: clusterID ?? "",
            node: ReplicaID(node: nodeID),
            incarnation: 0,
            directory: "",
            listen: cluster.raftListen,
            stage: cluster.stage,
            members: nil,
            platform: platform,
            metrics: MetricsRegistry()
        )
        var logged: [String] = []
        while true {
            var reasons: [String] = []
            for seed in cluster.seeds {
                switch await response(of: seed, to: request, identity) {
                case .cluster(let found): return found
                case .refused(let reason), .otherName(let reason):
                    throw .joinRefused(by: "\(seed)", reason)
                case .removed: throw .removed(nodeID)
                case .unavailable(let reason): reasons.append("\(seed): \(reason)")
                }
            }
            if reasons != logged {
                logged = reasons
                startup.enter(.joining(reasons.joined(separator: "; ")))
                let text =
                    "the node waits for a member named in join; " + reasons.joined(separator: "; ")
                Logger("cluster").warning(text)
            }
            await platform.loops[0].sleep(for: Self.pause)
        }
    }

    private func response(
        of seed: SocketAddress,
        to request: MemberRequest,
        _ identity: WireSettings
    ) async -> MemberResponse {
        do {
            let bytes = try await cluster.dialer.send(request.encoded(), to: seed, as: identity)
            return try MemberResponse(decoding: bytes)
        } catch let error as NetworkError {
            return .unavailable("\(error); start that node, or name the Raft port of another")
        } catch {
            return .unavailable("\(error)")
        }
    }
}
