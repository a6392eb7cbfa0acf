import ClusterMetadata
import KafkaMessages
import KafkaProtocol

/// Why a node cannot serve.
package enum NodeError: Error, CustomStringConvertible {
    case notRegistered(NodeID, MetadataError)
    case logLost(NodeID, directory: KafkaUUID)
    case noBootstrapUser(MetadataError)
    /// The text has the cause and the remedy.
    case unreadableMetadata(String)
    case forkedMetadata(NodeID)
    case offlineMetadata(NodeID, any Error)
    case logGone(String)
    case logGoneOf(NodeID, String)
    case belongsToCluster(String)
    case removed(NodeID)
    /// A cluster below feature level 3 has no id.
    case foreignDirectory(NodeID, of: KafkaUUID?, among: KafkaUUID?)
    case directoryReplaced(NodeID, KafkaUUID, by: KafkaUUID)
    case rolledBack(NodeID)
    case idTaken(NodeID, at: String)
    case joinRefused(by: String, String)
    case featureLevel(finalized: FeatureLevel, node: NodeID, supports: FeatureLevel)

    private static func name(_ cluster: KafkaUUID?) -> String {
        cluster.map { "\($0)" } ?? "(without an id)"
    }

    package var description: String {
        switch self {
        case .notRegistered(let id, let failure):
            "node \(id) could not register in the cluster: \(failure.message) (\(failure.code))"
        case .foreignDirectory(let id, let own, let others):
            """
            the data directory of node \(id) belongs to cluster \(Self.name(own)), but the other \
            nodes are of cluster \(Self.name(others)), which has the same name. No record was \
            changed; start the node with its own volume
            """
        case .directoryReplaced(let id, let own, let successor):
            """
            node \(id) has the data directory \(own), which was replaced by \(successor); start it \
            with that one
            """
        case .rolledBack(let id):
            """
            the data directory of node \(id) is an old copy, and that cannot be recorded in it; \
            start the node with its current volume, or make this one writable
            """
        case .removed(let id):
            "node \(id) was removed from the cluster, and its data directory cannot be used again;"
                + " to add the machine as a new node, start it with an empty one and --join"
        case .idTaken(let id, let address):
            "node.id \(id) belongs to the member at \(address); choose another. If that member's disk"
                + " is permanently lost, replace it first: `chronik cluster replace \(id)`"
        case .joinRefused(let member, let reason): "\(member) does not let the node join: \(reason)"
        case .unreadableMetadata(let reason): reason
        case .forkedMetadata(let id):
            """
            the metadata of node \(id) has forked from the cluster's, whose leader lacks records that \
            this node knows as committed. If the other nodes have no leader without its votes, start \
            it again. Then save what you need from its quarantine, and start it with an empty data \
            directory after `chronik cluster replace \(id)`
            """
        case .offlineMetadata(let id, let error):
            """
            node \(id) cannot read or write its log of the metadata: \(error). Fix the disk and start \
            the node again; if that fails too, run `chronik-server inspect`
            """
        case .noBootstrapUser(let failure):
            "the user of bootstrap.user.file cannot be created: \(failure.message)"
        case .featureLevel(let finalized, let id, let supported):
            finalized.refusal(of: id, supports: supported)
        case .logLost(let id, let directory):
            """
            node \(id) has no log of the metadata, but the cluster knows it with the data directory \
            \(directory): its votes and acknowledgements are gone. Start it with that directory; if that is \
            permanently lost, have another node replace it, and start this one again: \
            `chronik cluster replace \(id)`
            """
        case .belongsToCluster(let path):
            """
            \(path) belongs to a node of a cluster, where it has to register: start it with \
            `chronik-server cluster` and its nodes
            """
        case .logGoneOf(let id, let path):
            """
            \(path) belongs to node \(id), which has served already, but its write-ahead log has nothing \
            of the metadata: the log is gone, with the node's votes and acknowledgements. An older copy \
            would lack some. Have another node give the directory up, then start this one \
            with an empty one: `chronik cluster replace \(id)`
            """
        case .logGone(let path):
            """
            \(path) belongs to a node that has served already, but its write-ahead log has nothing of \
            the metadata: the log is gone, and with it all that was not in segments. Put it back if it \
            was moved, or run `chronik-server repair`, which keeps what the segments hold
            """
        }
    }
}
