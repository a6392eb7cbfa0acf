import Admin
import KafkaProtocol
import NodeCore
import Platform
import Synchronization

/// The stage of a starting node; the node writes it, and `/readyz` reads it on any thread.
package final class StartupProgress: StartupView {
    package enum Stage: Sendable {
        case starting
        /// With the reason why no member has responded, once one was asked.
        case joining(String?)
        case recoveringWAL
        case replacingDisk(String)
        case formingCluster
        case startingReplicas(started: Int, of: Int)
        case registering
        case restoring
        case creatingBootstrapUser
        case catchingUp
        case awaitingLeaders
    }

    /// The node's connections, once it has any.
    private struct Peers {
        weak var network: ClusterNetwork?
        let leaders: LeaderTable
    }

    /// Reads the WAL, so that the first loop can respond meanwhile; if `nil`, the caller reads it.
    package let recoveryWorker: Worker?
    private let stage = Mutex(Stage.starting)
    private let peers = Mutex<Peers?>(nil)

    package init(recoveryWorker: Worker? = nil) { self.recoveryWorker = recoveryWorker }

    package func enter(_ next: Stage) { stage.withLock { $0 = next } }

    package func watch(_ network: ClusterNetwork?, _ leaders: LeaderTable) {
        peers.withLock { $0 = Peers(network: network, leaders: leaders) }
    }

    package var waitsFor: String {
        let (network, leaders) = peers.withLock { ($0?.network, $0?.leaders) }
        let leader = leaders?.leader(of: MetadataPartition.groupID)?.id
        let unreachable = network?.unreachableNodes ?? []
        let lacksLeader = network != nil && leader.map(unreachable.contains) ?? true
        func unlessLeaderless(_ text: String) -> String {
            lacksLeader ? "\(text): \(Self.noMetadataLeader(unreachable: unreachable))" : text
        }
        return switch stage.withLock({ $0 }) {
        case .starting: "the node is starting"
        case .joining(let reason):
            "the node waits for a member of the cluster to let it join"
                + (reason.map { ": \($0)" } ?? "")
        case .recoveringWAL: "the node is recovering its write-ahead log"
        case .replacingDisk(let reason): reason
        case .formingCluster:
            "the node is new and waits for the other nodes" + Self.naming(unreachable)
        case .startingReplicas(let started, let all):
            "the node has started \(started) of \(all) replicas"
        case .registering: unlessLeaderless("the node is not registered in the cluster")
        case .restoring: unlessLeaderless("the node is restoring a recovery point")
        case .creatingBootstrapUser: unlessLeaderless("the node waits for the bootstrap user")
        case .catchingUp: unlessLeaderless("the node waits for the current users and ACLs")
        case .awaitingLeaders: "the node waits for its partitions to replay their logs and lead"
        }
    }

    package static func noMetadataLeader(unreachable: [NodeID]) -> String {
        "the metadata has no leader that this node knows of" + naming(unreachable)
    }

    private static func naming(_ nodes: [NodeID]) -> String {
        nodes.isEmpty
            ? "" : "; unreachable nodes: " + nodes.map(String.init).joined(separator: ", ")
    }
}
