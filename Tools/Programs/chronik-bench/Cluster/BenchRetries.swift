import KafkaClient
import KafkaMessages
import Platform

extension ClientSettings {
    /// Settings without client retries, because a run counts its retries and has its own timeout
    /// for them.
    static let bench: ClientSettings = {
        var settings = ClientSettings(clientID: "chronik-bench")
        settings.retryTimeout = 0
        settings.maxResponseBytes = 1 << 30
        return settings
    }()
}

extension ClusterClient {
    /// The minimum timeout for preparing a run, which new partitions need to elect their leaders.
    static let setupTimeout = Nanoseconds.seconds(30)

    /// Runs `body` with the cluster of `address`, without a retry: a wrong address fails at once.
    static func with<Value>(
        bootstrap address: SocketAddress,
        on loop: EventLoop,
        _ body: (ClusterClient) async throws(ClientError) -> Value
    ) async throws(BenchError) -> Value {
        let cluster = ClusterClient(bootstrap: [address], .bench, on: loop)
        defer { cluster.close() }
        do {
            _ = try await cluster.refresh([])
            return try await body(cluster)
        } catch {
            throw .client(error)
        }
    }

    /// Opens a dedicated connection to the current controller.
    func connectToController() async throws(ClientError) -> SocketConnection {
        _ = try await refresh([])
        return try await SocketConnection.connect(to: address(of: .controller), settings, on: loop)
    }

    /// The id and epoch of a new idempotent producer.
    func newProducerIdentity() async throws(ClientError) -> (id: Int64, epoch: Int16) {
        try await retrying(for: Self.setupTimeout) { () async throws(ClientError) in
            let connection = try await connectToController()
            defer { connection.close() }
            var request = InitProducerIdRequest()
            request.transactionalId = nil
            request.transactionTimeoutMs = 60_000
            let response = try await connection.call(request)
            try ClientError.check(response.errorCode, "InitProducerId")
            return (response.producerId, response.producerEpoch)
        }
    }

    /// Repeats `operation` while its error is retriable, for `timeout` from its first failure.
    func retrying<Value>(
        for timeout: Nanoseconds,
        _ operation: () async throws(ClientError) -> Value
    ) async throws(ClientError) -> Value {
        var window = RetryWindow()
        while true {
            do {
                return try await operation()
            } catch {
                guard error.isRetriable, await backOff(&window, timeout: timeout) else {
                    throw error
                }
            }
        }
    }
}

extension ClientError {
    /// The key under which a report counts the error.
    var reason: String {
        if case .errorCode(let code, _, _) = self { return Self.name(of: code) }
        return isNetworkFailure ? "CONNECTION_CLOSED" : description
    }
}
