import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Raft

/// Determines whether a new node forms its cluster as an initial voter or joins it.
package struct ClusterFormation: Sendable {
    private static let log = Logger("cluster")

    package let network: ClusterNetwork
    let discovery: MemberDiscovery

    package init(network: ClusterNetwork, discovery: MemberDiscovery) {
        self.network = network
        self.discovery = discovery
    }

    private var settings: ClusterSettings { network.settings }
    private var nodeID: NodeID { network.nodeID }

    /// Determines how a node without a metadata log begins.
    ///
    /// Its vote must not count twice, so either it never had a vote, or the other nodes have
    /// continued without it. A majority knows of any vote or acknowledgement that it gave, so it
    /// asks enough nodes that every majority contains one of them. A new cluster forms once that
    /// many nodes are up.
    ///
    /// - Throws: ``NodeError/logLost(_:directory:)`` if the cluster already knows the node.
    package func introduce() async throws(NodeError) -> (
        beginning: PartitionBeginning, votedUpTo: Term
    ) {
        let initialVoter = PartitionBeginning.initialVoter(voters: settings.nodes.map(\.id))
        let majority = settings.nodes.count / 2 + 1
        let initialVoters = settings.nodes.map(\.id).filter { $0 != nodeID }
        var missing = initialVoters.count - majority + 2
        var unreachable = initialVoters
        // Only a configured node can confirm that the cluster is new, and only to another
        // configured node.
        var mayFormCluster: Bool {
            settings.seeds.isEmpty && (missing <= 0 || unreachable.isEmpty)
                && network.peers.table.mayFormCluster(
                    agreeing: initialVoters.filter { !unreachable.contains($0) }
                )
        }
        var (rounds, nextExchange) = (0, 0)
        var votedUpTo = Term.zero
        while true {
            // In a known cluster, a node that reported itself as new may have joined since.
            let excluded = network.peers.table.list.version > 0 ? unreachable : initialVoters
            let others = network.nodeIDs.filter { $0 != nodeID && !excluded.contains($0) }
            for id in unreachable + others.filter(network.isLive) {
                guard let known = await introduction(by: id) else { continue }
                if let end = known.end {
                    // If the cluster knows this very directory, the process ended right after it
                    // registered, and gave no vote or acknowledgement from it.
                    guard known.directory == .zero || known.directory == network.directoryID else {
                        throw .logLost(nodeID, directory: known.directory)
                    }
                    network.admission.adoptCluster(of: id)
                    Self.log.info("the node joins the cluster", ["via": "\(id)"])
                    let epoch = LeaderEpoch(known.term)
                    return (.addedReplica(after: epoch, index: end.rawValue), .zero)
                }
                guard unreachable.contains(id) else { continue }
                votedUpTo = max(votedUpTo, known.term)
                unreachable.removeAll { $0 == id }
                missing -= 1
            }
            // A node that has not responded may belong to a cluster that no longer knows this
            // node's id.
            if mayFormCluster, rounds >= nextExchange {
                let isRefused = await isRefused(byAnyOf: unreachable)
                if !isRefused, mayFormCluster { return (initialVoter, votedUpTo) }
                nextExchange = rounds + 10
            }
            rounds += 1
            if !settings.seeds.isEmpty, rounds == 50 {
                let text =
                    "the node waits for the metadata leader; a majority of the members must be up"
                    + " and reach it at \(settings.raftAdvertised) (advertised.raft.addr)"
                Self.log.warning(text)
            } else if settings.seeds.isEmpty, rounds == 5 {
                Self.log.warning(
                    "a new node waits for others to form the cluster; if all are up, restart them",
                    ["waiting-for": unreachable.map(String.init).joined(separator: ",")]
                )
            }
            await network.loop.sleep(for: .milliseconds(100))
        }
    }

    /// Exchanges member lists with these configured nodes.
    private func isRefused(byAnyOf ids: [NodeID]) async -> Bool {
        guard !ids.isEmpty else { return false }
        let addresses = settings.nodes.filter { ids.contains($0.id) }.map(\.raft)
        return await discovery.isRefused(byAnyOf: addresses)
    }

    /// `nil` if the node does not know yet, or does not respond; the next round asks again.
    private func introduction(by id: NodeID) async -> Introduction? {
        let call = MetadataCallHandler.introductionCall
        let payload = ByteRope(call.request.encode(network.directoryID))
        return try? call.response.decode(
            await network.call(id, call.operation, payload, within: .seconds(2))
        )
    }
}
