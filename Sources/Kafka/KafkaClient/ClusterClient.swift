import KafkaMessages
import KafkaProtocol
import Platform

/// Routes requests to the brokers of a cluster, and retries them while leaders and coordinators move.
///
/// Call it only on its loop, from any number of tasks. Until a broker has responded nothing is
/// retried, so a wrong address or protocol fails at once.
package final class ClusterClient: @unchecked Sendable {
    // Unchecked: confined to `loop`.
    /// How many operations ``concurrently(_:_:)`` runs at a time.
    package static let maxConcurrentRequests = 16
    /// Short, because another broker can respond in place of one that hangs.
    private static let lookupTimeout = Nanoseconds.seconds(5)
    private static let keysPerLookup = 1_000

    package let loop: EventLoop
    package let settings: ClientSettings
    package let bootstrap: [SocketAddress]
    package private(set) var routes = ClusterRoutes()
    private let pool: ConnectionPool
    /// The index into ``addresses`` for requests to any broker; it advances after a failure.
    private var turn = 0
    private var hasResponded = false

    /// Connects to nothing yet.
    package init(
        bootstrap: [SocketAddress],
        _ settings: ClientSettings,
        connector: any BrokerConnector = SocketConnector(),
        on loop: EventLoop
    ) {
        precondition(!bootstrap.isEmpty, "a cluster without brokers")
        self.bootstrap = bootstrap
        self.settings = settings
        self.loop = loop
        pool = ConnectionPool(settings, connector, on: loop)
    }

    /// The bootstrap addresses, then the advertised ones.
    package var addresses: [SocketAddress] {
        let advertised = routes.brokers.sorted { $0.key < $1.key }.map(\.value)
        return bootstrap + advertised.filter { !bootstrap.contains($0) }
    }

    /// Closes the idle connections; a later request opens new ones.
    package func close() { pool.close() }

    // MARK: Requests

    /// Sends a request in the highest of `versions` that the broker speaks, and returns its response.
    ///
    /// It is sent again, by a fresh route and for the settings' `retryTimeout`, after a network
    /// failure, or if `errorCodes` finds a transient code in the response. The last response is
    /// returned whatever its codes, so the caller checks them. A request whose response was lost may
    /// thus take effect twice. A given broker that cannot be reached is an error at once.
    package func send<Request: KafkaRequest>(
        _ request: Request,
        to destination: Destination = .any,
        versions: ClosedRange<Int16> = Request.validVersions,
        timeout: Nanoseconds? = nil,
        errorCodes: (Request.Response) -> [Int16] = { _ in [] }
    ) async throws(ClientError) -> Request.Response {
        var window = RetryWindow()
        while true {
            do {
                let response = try await sendOnce(
                    request,
                    to: destination,
                    versions: versions,
                    timeout: timeout
                )
                let codes = errorCodes(response).lazy.compactMap(ErrorCode.init)
                guard codes.contains(where: \.isTransient), await backOff(&window) else {
                    return response
                }
            } catch {
                if case (.broker, .unreachable) = (destination, error) { throw error }
                let isTransient = error.isNetworkFailure || error.code?.isTransient == true
                guard hasResponded, isTransient, await backOff(&window) else { throw error }
            }
            routes.forget(destination)
        }
    }

    /// Like `send`, without a retry; a request for any broker tries each address once.
    package func sendOnce<Request: KafkaRequest>(
        _ request: Request,
        to destination: Destination = .any,
        versions: ClosedRange<Int16> = Request.validVersions,
        timeout: Nanoseconds? = nil
    ) async throws(ClientError) -> Request.Response {
        try await withConnection(to: destination) { connection async throws(ClientError) in
            let response = try await connection.call(request, versions: versions, timeout: timeout)
            hasResponded = true
            return response
        }
    }

    /// Sends the requests concurrently, each as `send` does; the results are in their order.
    package func send<Request: KafkaRequest>(
        each requests: [(Request, Destination)],
        versions: ClosedRange<Int16> = Request.validVersions,
        timeout: Nanoseconds? = nil,
        errorCodes: @escaping @Sendable (Request.Response) -> [Int16] = { _ in [] }
    ) async -> [Result<Request.Response, ClientError>] {
        await concurrently(requests) { [self] item async throws(ClientError) in
            try await send(
                item.0,
                to: item.1,
                versions: versions,
                timeout: timeout,
                errorCodes: errorCodes
            )
        }
    }

    /// The version in which a request would be sent, for APIs whose fields depend on it.
    package func version<Request: KafkaRequest>(
        of request: Request.Type,
        at destination: Destination = .any
    ) async throws(ClientError) -> Int16 {
        try await withConnection(to: destination) { connection throws(ClientError) in
            try connection.version(of: request)
        }
    }

    /// Runs `operation` for each item, on this loop; the results are in the items' order.
    package func concurrently<Item: Sendable, Value: Sendable>(
        _ items: [Item],
        _ operation: @escaping @Sendable (Item) async throws(ClientError) -> Value
    ) async -> [Result<Value, ClientError>] {
        if items.count == 1 {
            do { return [.success(try await operation(items[0]))] } catch {
                return [.failure(error)]
            }
        }
        return await withTaskGroup(of: (Int, Result<Value, ClientError>).self) { group in
            var results: [(Int, Result<Value, ClientError>)] = []
            for (index, item) in items.enumerated() {
                if index >= Self.maxConcurrentRequests, let result = await group.next() {
                    results.append(result)
                }
                group.addTask(executorPreference: loop) {
                    do throws(ClientError) {
                        return (index, .success(try await operation(item)))
                    } catch {
                        return (index, .failure(error))
                    }
                }
            }
            while let result = await group.next() { results.append(result) }
            return results.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }

    /// Notes a failure and pauses; false, at once, if the time for retries is over.
    package func backOff(_ window: inout RetryWindow, timeout: Nanoseconds? = nil) async -> Bool {
        let now = loop.clock.monotonic
        guard window.allowsRetry(at: now, timeout: timeout ?? settings.retryTimeout) else {
            return false
        }
        await backOff()
        return true
    }

    /// Pauses after a failure, and turns to another broker: this one's metadata may be stale.
    package func backOff() async {
        turn += 1
        await loop.sleep(for: RetryWindow.backoff)
    }

    // MARK: Routes

    /// The brokers and these topics, or all topics for `nil`; the caller checks each topic's error.
    package func metadata(
        of topics: [String]? = [],
        creating: Bool = false
    ) async throws(ClientError) -> MetadataResponse {
        var window = RetryWindow()
        while true {
            do {
                return try await refresh(topics, creating: creating)
            } catch {
                guard hasResponded, error.isRetriable, await backOff(&window) else { throw error }
            }
        }
    }

    /// Like `metadata`, without a retry.
    package func refresh(
        _ topics: [String]?,
        creating: Bool = false
    ) async throws(ClientError) -> MetadataResponse {
        let request = MetadataRequest(topics: topics, creating: creating)
        let timeout = topics == nil || creating ? nil : Self.lookupTimeout
        let response = try await sendOnce(request, versions: 4...Int16.max, timeout: timeout)
        try ClientError.check(response.errorCode, "Metadata")
        routes.learn(response)
        return response
    }

    /// The coordinator's node id of each key, in few requests; later requests go by these routes.
    package func coordinators(
        of keys: [String],
        kind: CoordinatorKind = .group
    ) async throws(ClientError) -> [String: Result<Int32, ClientError>] {
        var found: [String: Result<Int32, ClientError>] = [:]
        var (missing, window) = (keys, RetryWindow())
        repeat {
            found.merge(try await findCoordinators(missing, kind)) { $1 }
            missing = missing.filter {
                if case .failure(let error) = found[$0] { error.isRetriable } else { false }
            }
            if missing.isEmpty { break }
        } while await backOff(&window)
        return found
    }

    /// The address by the known route, or else by a new lookup.
    package func address(of destination: Destination) async throws(ClientError) -> SocketAddress {
        if let known = routes.address(of: destination) { return known }
        let missing: ClientError
        switch destination {
        case .any: return addresses[turn % addresses.count]
        case .broker(let id):
            _ = try await refresh([])
            missing = .refused(.brokerNotAvailable, "the cluster lists no broker \(id)")
        case .controller:
            _ = try await refresh([])
            missing = .refused(.notController, "the cluster lists no broker")
        case .leader(let partition):
            missing = try await refresh([partition.topic]).reasonForNoLeader(of: partition)
        case .coordinator(let kind, let key):
            _ = try await findCoordinators([key], kind)[key]?.get()
            missing = .refused(.coordinatorNotAvailable, "\(kind) \(key)")
        }
        guard let address = routes.address(of: destination) else { throw missing }
        return address
    }

    private func findCoordinators(
        _ keys: [String],
        _ kind: CoordinatorKind
    ) async throws(ClientError) -> [String: Result<Int32, ClientError>] {
        let isBatched = try await version(of: FindCoordinatorRequest.self) >= 4
        let step = isBatched ? Self.keysPerLookup : 1
        var found: [String: Result<Int32, ClientError>] = [:]
        for start in stride(from: 0, to: keys.count, by: step) {
            var request = FindCoordinatorRequest()
            request.keyType = kind.rawValue
            if isBatched {
                request.coordinatorKeys = Array(keys[start...].prefix(step))
            } else {
                request.key = keys[start]
            }
            let response = try await sendOnce(request, versions: isBatched ? 4...Int16.max : 0...3)
            for entry in isBatched ? response.coordinators : [response.entry(of: keys[start])] {
                routes.learn(entry, kind)
                let operation = "the coordinator of \(kind) \(entry.key)"
                found[entry.key] =
                    entry.errorCode == 0
                    ? .success(entry.nodeId)
                    : .failure(.errorCode(entry.errorCode, operation, message: entry.errorMessage))
            }
        }
        if let key = keys.first(where: { found[$0] == nil }) {
            throw .malformedResponse("FindCoordinator without \(kind) \(key)")
        }
        return found
    }

    /// Lends `body` a connection to an address, without routing or retries.
    package func withConnection<Value>(
        at address: SocketAddress,
        _ body: (any BrokerConnection) async throws(ClientError) -> Value
    ) async throws(ClientError) -> Value {
        let connection = try await pool.take(address)
        defer { pool.giveBack(connection) }
        return try await body(connection)
    }

    private func withConnection<Value>(
        to destination: Destination,
        _ body: (any BrokerConnection) async throws(ClientError) -> Value
    ) async throws(ClientError) -> Value {
        var attemptsLeft = destination == .any ? addresses.count : 1
        var firstFailure: ClientError?
        while true {
            let address = try await address(of: destination)
            do {
                return try await withConnection(at: address, body)
            } catch {
                // An address that a broker once had may have gone to another cluster.
                var isElsewhere = error.isNetworkFailure
                if case .otherCluster = error { isElsewhere = true }
                guard isElsewhere else { throw error }
                routes.forget(destination)
                if addresses[turn % addresses.count] == address { turn += 1 }
                attemptsLeft -= 1
                guard attemptsLeft > 0 else { throw firstFailure ?? error }
                firstFailure = firstFailure ?? error
            }
        }
    }
}

extension MetadataResponse {
    /// The topic, unless the response has an error for it.
    package func topic(_ name: String) throws(ClientError) -> MetadataResponseTopic {
        guard let topic = topics.first(where: { $0.name == name }) else {
            throw .malformedResponse("Metadata without topic \(name)")
        }
        try ClientError.check(topic.errorCode, "topic \(name)")
        return topic
    }

    func reasonForNoLeader(of partition: TopicPartition) -> ClientError {
        do {
            let all = try topic(partition.topic).partitions
            let exists = all.contains { $0.partitionIndex == partition.partition }
            let code: ErrorCode = exists ? .leaderNotAvailable : .unknownTopicOrPartition
            return .refused(code, "partition \(partition)")
        } catch {
            return error
        }
    }
}

extension FindCoordinatorResponse {
    /// A response before version 4, in the later form.
    fileprivate func entry(of key: String) -> Coordinator {
        var entry = Coordinator()
        (entry.key, entry.nodeId, entry.host, entry.port) = (key, nodeId, host, port)
        (entry.errorCode, entry.errorMessage) = (errorCode, errorMessage)
        return entry
    }
}
