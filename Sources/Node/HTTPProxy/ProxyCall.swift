import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeClient
import NodeCore
import Platform
import Security

/// One request, and the cluster as its caller may use it.
final class ProxyCall: @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    /// Where the request has entered the cluster.
    enum Origin {
        case port
        /// The request is for this node, and is not forwarded again.
        case otherNode
    }

    let request: AdminRequest
    let path: Route.Match
    let caller: NodeCaller
    let origin: Origin
    let exchange: any HTTPExchange
    let node: ProxyNode
    /// The action of ``departure`` that reaches the node to which the request was last forwarded.
    var lastForward: Int?
    private(set) lazy var client = client(for: .other)

    /// Fires if the response cannot reach the client.
    private(set) lazy var departure: Cancellation = {
        let departure = Cancellation()
        exchange.onEnd { [loop] in loop.execute { departure.cancel() } }
        return departure
    }()

    init(
        _ request: AdminRequest,
        _ path: Route.Match,
        from caller: NodeCaller,
        at origin: Origin,
        in exchange: any HTTPExchange,
        on node: ProxyNode
    ) {
        node.cluster.loop.preconditionInEventLoop()
        (self.request, self.path, self.caller) = (request, path, caller)
        (self.origin, self.exchange, self.node) = (origin, exchange, node)
    }

    func client(for traffic: NodeClients.Traffic) -> ClusterClient {
        node.clients.client(for: caller, traffic)
    }

    var loop: EventLoop { node.cluster.loop }
    var now: MonotonicTime { loop.clock.monotonic }

    /// The scheme and host by which the client reaches this port, or its load balancer.
    var baseURL: String { "\(request.usesTLS ? "https" : "http")://\(request.host ?? "localhost")" }

    // MARK: The request

    func argument(_ name: String) -> String? { request.query.last { $0.name == name }?.value }

    func integer(_ name: String, from least: Int64 = 0) throws -> Int64? {
        guard let text = argument(name) else { return nil }
        guard let number = Int64(text), number >= least else {
            throw ProxyError(.badRequest, "\(name) must be a whole number from \(least) on")
        }
        return number
    }

    /// The wait that a client asked for, within the port's limit.
    static func wait(_ milliseconds: Milliseconds) -> Nanoseconds {
        min(milliseconds, ProxyLimits.waitMilliseconds).inNanoseconds
    }

    /// Parses the body and runs `read` on it, on the worker unless that takes longer than the work.
    func body<Value: Sendable>(
        _ read: @escaping @Sendable (RequestJSON) throws -> Value
    ) async throws -> Value {
        guard request.body.count > 16 << 10 else {
            return try read(RequestJSON(parsing: request.body))
        }
        // The body is copied, and so are the records in it.
        let copies = 2 * request.body.count
        try reserve(copies, besides: request.body.count)
        return try await work { [self] in
            let body = try RequestJSON(parsing: request.body)
            try reserve(body.memory, besides: copies + request.body.count)
            return try read(body)
        }
    }

    func work<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value
    {
        try await node.worker.run { Result { try body() } }.get()
    }

    /// Any thread may call it; `held` is what the request has already.
    func reserve(_ bytes: Int, besides held: Int = 0) throws {
        guard bytes + held <= node.memory.requestLimit else {
            throw ProxyError(
                .tooLarge,
                "the request needs more than the HTTP port's \(node.memory.requestLimit) bytes of memory; send less, or raise memory.bytes"
            )
        }
        guard exchange.reserve(bytes) else { throw ProxyError.noMemory }
    }

    // MARK: The cluster

    /// The caller's access; a refusal is audited under `api`, the equivalent Kafka request.
    func access(_ api: APIKey) -> Access {
        Access(node.accessControl.ifActive, client: caller.identity, api: api)
    }

    func require(_ operation: AclOperation, on resource: AclResource, for api: APIKey) throws {
        guard let denial = access(api).denial(of: operation, on: resource) else { return }
        let message = "\(caller.principal) is \(denial.message) \(resource.name.quotedInput)"
        throw ProxyError(.forbidden, "\(message.wireText); ask for the ACL")
    }

    /// Looks up a topic after checking the ACLs, so that a refusal does not reveal whether it exists.
    ///
    /// A topic for writing is created if the cluster does that for Kafka's producers.
    func topic(_ name: String, for operation: AclOperation) async throws -> MetadataImage.Topic {
        let api: APIKey = operation == .write ? .produce : operation == .read ? .fetch : .metadata
        try require(operation, on: .topic(name), for: api)
        if let topic = node.cluster.published.read({ $0.topic(name) }) { return topic }
        if operation == .write {
            let code = try await client.metadata(of: [name], creating: true).topics.first?.errorCode
            let error = ClientError.errorCode(code ?? 0, "creating the topic \(name.quotedInput)")
            let missing: [ErrorCode?] = [
                ErrorCode.none, .unknownTopicOrPartition, .invalidTopicException,
            ]
            if !missing.contains(error.code), !error.isRetriable { throw error }
        }
        let isCurrent = await node.cluster.metadata.isCurrent()
        if let topic = node.cluster.image.topic(name) { return topic }
        guard isCurrent else { throw ProxyError(.unavailable, "the metadata has no leader; retry") }
        throw ProxyError(.noTopic, "there is no topic \(name.wireText.quotedInput); create it")
    }

    /// The partition in the path.
    func partition(of topic: MetadataImage.Topic) throws -> TopicPartition {
        try topic.partition(Int64(path.partition) ?? -1)
    }

    func leader(of partition: TopicPartition) -> NodeID? {
        let image = node.cluster.image
        return image.topic(partition.topic)?.partitions[checked: partition.partition]
            .flatMap { node.cache.leadership(of: $0, in: image) }?.leader
    }

    func offsets(
        _ position: OffsetLookup.Position,
        of partitions: [TopicPartition]
    ) async throws -> [TopicPartition: Int64] {
        guard !partitions.isEmpty else { return [:] }
        return try await OffsetLookup(position, readCommitted: true, in: client).offsets(
            of: partitions
        )
    }

    func pause(_ nanoseconds: Nanoseconds = RetryWindow.backoff) async {
        await loop.sleep(for: nanoseconds)
    }
}

extension MetadataImage.Topic {
    var allPartitions: [TopicPartition] {
        partitions.map { TopicPartition(topic: name, partition: $0.index) }
    }

    func partition(_ index: Int64) throws(ProxyError) -> TopicPartition {
        guard (0..<Int64(partitions.count)).contains(index) else {
            throw ProxyError(
                .noPartition,
                "the topic '\(name)' has the partitions 0 to \(partitions.count - 1)"
            )
        }
        return TopicPartition(topic: name, partition: Int32(index))
    }
}
