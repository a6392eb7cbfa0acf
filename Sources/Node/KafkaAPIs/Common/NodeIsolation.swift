import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RecordAPIs
import Synchronization

/// Makes the clients of a node that is cut off from the majority try another node.
///
/// Clients look for leaders over an existing connection, so the node closes a connection that keeps
/// asking. That helps only if the majority runs elsewhere. Otherwise it closes the client's last
/// connection, and librdkafka then drops all its brokers, which can deadlock it.
final class NodeIsolation: Sendable {
    private static let timeout = Nanoseconds.seconds(1)
    /// Finite, because a firewall can refuse connections to a node that runs.
    private static let timeoutWithoutMajority = Nanoseconds.seconds(60)
    private static let probeInterval = Nanoseconds.milliseconds(250)
    private static let longestStall = Nanoseconds.seconds(5)

    private struct Probes {
        var running: Set<NodeID> = []
        /// When each node's Raft port last refused a connection, unless a port has accepted one since.
        var refusals: [NodeID: MonotonicTime] = [:]
    }

    private enum Attempt {
        case accepted, refused, unreachable
    }

    private final class Lookups: ConnectionState {
        /// Since when a connection's lookups have found this node cut off.
        let isolatedSince = Mutex<MonotonicTime?>(nil)
    }

    private let nodeID: NodeID
    private let network: ClusterNetwork
    private let published: PublishedImage
    private let probes = Mutex(Probes())

    init(nodeID: NodeID, network: ClusterNetwork, published: PublishedImage) {
        self.nodeID = nodeID
        self.network = network
        self.published = published
    }

    /// Whether clients are to keep a broker although it is fenced.
    ///
    /// A stall of one election timeout fences a broker; in Kafka it takes 9 s. librdkafka fails its
    /// requests to a broker that is no longer listed, and does not repeat all of them.
    func keepsListing(_ broker: MetadataImage.Broker) -> Bool {
        // A node that is cut off may be the only one that runs.
        if broker.id == nodeID { return !broker.isStopping || network.isCutOff }
        return !broker.isStopping && network.hasHeartbeat(broker, within: Self.longestStall)
    }

    fileprivate var isCutOff: Bool { network.isCutOff }

    /// Called for each request that asks for a leader or a coordinator, on its connection's loop.
    func admitLookup(from client: ClientConnection) throws(ConnectionEnd) {
        let (now, isCutOff) = (client.loop.clock.monotonic, network.isCutOff)
        let since = client.state(Lookups.self).isolatedSince.withLock { since in
            since = isCutOff ? since ?? now : nil
            return since
        }
        guard let since else { return }
        let (voters, refusals) = (network.metadataVoters, probes.withLock { $0.refusals })
        let others = voters.filter { $0 != nodeID }
        for node in others where !network.isLive(node) { probe(node, on: client.loop) }
        let mayRun = others.count { (refusals[$0] ?? .min) < since - Self.timeout }
        let timeout = mayRun > voters.count / 2 ? Self.timeout : Self.timeoutWithoutMajority
        guard now - since >= timeout else { return }
        throw ConnectionEnd(
            reason: "this node cannot reach a majority; the client should use another broker"
        )
    }

    private func probe(_ node: NodeID, on loop: EventLoop) {
        guard let broker = published.current.broker(node), let kafka = broker.mainAddress,
            probes.withLock({ $0.running.insert(node).inserted })
        else { return }
        Task.immediate(executorPreference: loop) { [self] in
            let refuses = await Self.connect(to: broker.registration.raft, on: loop) == .refused
            let now = loop.clock.monotonic
            probes.withLock { $0.refusals[node] = refuses ? now : nil }
            // Only an accepted connection counts here: nodes often have no route to the addresses
            // that clients use.
            if refuses, await Self.connect(to: kafka, on: loop) == .accepted {
                probes.withLock { $0.refusals[node] = nil }
            }
            await loop.sleep(for: Self.probeInterval)
            probes.withLock { _ = $0.running.remove(node) }
        }
    }

    private static func connect(to endpoint: BrokerEndpoint, on loop: EventLoop) async -> Attempt {
        do {
            try await loop.connect(SocketAddress(host: endpoint.host, port: endpoint.port)).close()
            return .accepted
        } catch {
            return error.cause == .connectionRefused ? .refused : .unreachable
        }
    }
}

extension MetadataCache {
    /// The brokers that clients may be sent to.
    func brokersForClients(_ isolation: NodeIsolation?) -> [MetadataImage.Broker] {
        image.brokers.filter { !$0.isFenced || isolation?.keepsListing($0) == true }
    }

    /// The broker for administrative requests: the metadata's leader if it is listed, or else this node.
    ///
    /// Every node forwards those requests, and waits for an election. sarama, kafka-go and KafkaJS fail
    /// the call if no controller is named, so that is left to a node that could not serve it.
    func controller(among listed: [NodeID], leader: NodeID?, _ isolation: NodeIsolation?) -> NodeID
    {
        if let leader, listed.contains(leader) { return leader }
        return listed.contains(nodeID) && isolation?.isCutOff != true ? nodeID : -1
    }
}
