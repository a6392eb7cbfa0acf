import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RecordAPIs
import Security

/// Gives the node's features a Kafka client with a caller's rights and quotas.
///
/// Use it and its clients on the first event loop.
package final class NodeClients: @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    /// A quota holds back a whole connection, so the requests of each quota have their own.
    package enum Traffic: Sendable {
        case produce, fetch, other

        package init(of api: APIKey) {
            self = api == .produce ? .produce : api == .fetch ? .fetch : .other
        }
    }

    private struct Key: Hashable {
        let caller: NodeCaller
        let traffic: Traffic
    }

    private struct Connector: BrokerConnector {
        let caller: NodeCaller
        weak var clients: NodeClients?

        func connect(
            to address: SocketAddress,
            _ settings: ClientSettings,
            on loop: EventLoop
        ) async throws(ClientError) -> any BrokerConnection {
            guard let clients, let node = address.insideNode else {
                throw .unreachable(address, reason: "the node is stopping")
            }
            return try await clients.connect(to: node, for: caller)
        }
    }

    private struct KnownVersions {
        let incarnation: UInt64?
        let level: FeatureLevel
        let versions: [Int16: ClosedRange<Int16>]
    }

    package let calls: LongCalls
    let cluster: ClusterState
    let sessions: ClientSessions
    private var clients = IdleCache<Key, ClusterClient>(limit: 2_048, lifetime: .seconds(60))
    private var known: [NodeID: KnownVersions] = [:]

    package init(
        listeners: [ListenerSettings],
        router: RequestRouter,
        cluster: ClusterState,
        on platform: any HostPlatform
    ) {
        self.cluster = cluster
        calls = LongCalls(cluster, on: platform)
        sessions = ClientSessions(listeners: listeners, router: router, cluster: cluster)
        calls.register(sessions, for: .kafkaRequest)
    }

    /// Begins to serve other nodes, once every service is registered with ``calls``.
    package func start(in router: NodeCallRouter) {
        router.register(sessions)
        router.register(calls)
    }

    /// Drops the clients, whose connections refer to this object.
    package func stop() { clients = IdleCache(limit: 1, lifetime: 0) }

    /// Whether every request can go to every node; before, only some of the console's can.
    package var reachesAllNodes: Bool { cluster.published.read { $0.featureLevel >= .level6 } }

    /// Whether every Kafka listener of this node serves anonymous clients.
    package var admitsAnonymousToData: Bool { sessions.admitsAnonymousToData }

    /// Whether a caller that another node has admitted may read and write here.
    package func admitsToData(_ caller: NodeCaller) -> Bool { sessions.admitsToData(caller) }

    /// The same client for as long as the caller keeps using it.
    package func client(for caller: NodeCaller, _ traffic: Traffic) -> ClusterClient {
        cluster.loop.preconditionInEventLoop()
        return clients.value(
            of: Key(caller: caller, traffic: traffic),
            at: cluster.loop.clock.monotonic
        ) {
            ClusterClient(
                bootstrap: [SocketAddress(insideNode: cluster.nodeID)],
                ClientSettings(clientID: caller.port.clientID),
                connector: Connector(caller: caller, clients: self),
                on: cluster.loop
            )
        }
    }

    /// A connection outside the client's pool, as a share session needs it.
    package func connect(
        to node: NodeID,
        for caller: NodeCaller
    ) async throws(ClientError) -> any BrokerConnection {
        let settings = ClientSettings(clientID: caller.port.clientID)
        let connection = NodeConnection(to: node, for: caller, settings, self)
        // The console names the version of each request.
        guard caller.port != .console else { return connection }
        let incarnation = node == cluster.nodeID ? nil : cluster.network?.livePeers[node]
        let level = cluster.published.read { $0.featureLevel }
        if let known = known[node], known.incarnation == incarnation, known.level == level {
            connection.versions = known.versions
        } else {
            connection.versions = try await connection.askVersions(timeout: settings.connectTimeout)
            known[node] = KnownVersions(
                incarnation: incarnation,
                level: level,
                versions: connection.versions
            )
        }
        return connection
    }
}

extension ClusterClient {
    /// Sends a request to a node once, for a client inside a node; a cancellation ends its wait.
    package func call<Request: KafkaRequest>(
        _ request: Request,
        version: Int16,
        at node: NodeID,
        timeout: Nanoseconds? = nil,
        decoder: Worker? = nil,
        unless cancellation: Cancellation? = nil
    ) async throws(ClientError) -> Request.Response {
        try await withConnection(at: SocketAddress(insideNode: node)) {
            connection async throws(ClientError) in
            let watch = cancellation?.onCancel { connection.close() }
            defer { if let watch { cancellation?.forget(watch) } }
            return try await connection.call(
                request,
                version: version,
                timeout: timeout,
                decoder: decoder
            )
        }
    }
}
