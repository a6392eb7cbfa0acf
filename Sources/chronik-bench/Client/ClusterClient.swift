import KafkaMessages
import KafkaProtocol
import Platform

/// Knows the brokers of a cluster, asks them for metadata, and retries operations on them.
final class ClusterClient: @unchecked Sendable {
    // Unchecked: confined to `loop`.
    static let retryBackoff = Int64.milliseconds(50)
    /// The least time for preparing a run: new partitions need it to elect their leaders.
    static let setupTimeout = Int64.seconds(30)
    /// Short, because any other broker can answer in place of one that hangs.
    private static let metadataTimeout = Int64.seconds(5)

    let loop: EventLoop
    private(set) var brokers: [SocketAddress]
    private var turn = 0

    init(brokers: [SocketAddress], on loop: EventLoop) {
        precondition(!brokers.isEmpty, "a cluster without brokers")
        self.brokers = brokers
        self.loop = loop
    }

    /// Learns the brokers from `address`, without a retry: a wrong address fails at once.
    static func bootstrap(
        from address: SocketAddress,
        on loop: EventLoop
    ) async throws(BenchError) -> ClusterClient {
        let cluster = ClusterClient(brokers: [address], on: loop)
        _ = try await cluster.metadata(of: [])
        return cluster
    }

    /// Asks the next broker in turn, so that one that is down or out of date delays only one call.
    func metadata(of topics: [String]) async throws(BenchError) -> MetadataResponse {
        var request = MetadataRequest()
        request.topics = topics.map {
            var topic = MetadataRequest.MetadataRequestTopic()
            topic.name = $0
            return topic
        }
        request.allowAutoTopicCreation = false
        let address = brokers[turn % brokers.count]
        turn += 1
        let connection = try await BrokerConnection.connect(to: address, on: loop)
        defer { connection.close() }
        let response = try await connection.call(request, timeout: Self.metadataTimeout)
        for broker in response.brokers {
            if let address = broker.address, !brokers.contains(address) { brokers.append(address) }
        }
        return response
    }

    /// Connects to the controller, or to any broker if the cluster names none.
    func connectToController() async throws(BenchError) -> BrokerConnection {
        let response = try await metadata(of: [])
        let controller = response.brokers.first { $0.nodeId == response.controllerId }
        guard let address = (controller ?? response.brokers.first)?.address else {
            throw .refused(.notController, "the cluster lists no broker")
        }
        return try await BrokerConnection.connect(to: address, on: loop)
    }

    /// Repeats `operation` while its error is retriable, for `timeout` from its first failure.
    func retrying<Value>(
        for timeout: Int64,
        _ operation: () async throws(BenchError) -> Value
    ) async throws(BenchError) -> Value {
        var retry = RetryWindow()
        while true {
            do {
                return try await operation()
            } catch {
                let now = loop.clock.monotonicNanoseconds
                guard retry.allows(error, at: now, timeout: timeout) else { throw error }
            }
            await loop.sleep(nanoseconds: Self.retryBackoff)
        }
    }
}

/// The time for which something that keeps failing is tried again.
struct RetryWindow {
    private var firstFailure: Int64?

    /// Notes a failure; true if another attempt should follow.
    mutating func allows(_ error: BenchError, at now: Int64, timeout: Int64) -> Bool {
        let first = firstFailure ?? now
        firstFailure = first
        return error.isRetriable && now - first < timeout
    }
}

extension MetadataResponse.MetadataResponseBroker {
    var address: SocketAddress? {
        UInt16(exactly: port).map { SocketAddress(host: host, port: $0) }
    }
}
