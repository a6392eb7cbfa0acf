import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// A connection that writes metadata to the controller, one request at a time.
final class MetadataClient {
    enum Operation: Sendable {
        /// Creates a new topic.
        case createTopic
        /// Sets a key of an existing topic.
        case alterConfigs
    }

    private let cluster: ClusterClient
    /// `nil` after a retriable failure: the controller may be another broker by now.
    private var connection: SocketConnection?
    private let settings: BenchSettings
    /// The prefix of the client's topic names.
    private let prefix: String
    private var made = 0
    private(set) var created = CreatedTopics()

    init(_ cluster: ClusterClient, _ settings: BenchSettings, prefix: String) {
        self.cluster = cluster
        self.settings = settings
        self.prefix = prefix
    }

    func close() { connection.take()?.close() }

    /// Connects to the controller, unless it is connected.
    @discardableResult
    func connect() async throws(ClientError) -> SocketConnection {
        if let connection { return connection }
        let opened = try await cluster.connectToController()
        connection = opened
        // A run with many clients must have only one connection per client.
        cluster.close()
        return opened
    }

    /// Performs one operation, with retries; `onRetry` gets the error that precedes each retry.
    func perform(_ operation: Operation, onRetry: (ClientError) -> Void) async throws(ClientError) {
        let number = made
        made += 1
        var previous: ClientError?
        var mayHaveSucceeded = false
        try await cluster.retrying(for: settings.retryTimeout) { () async throws(ClientError) in
            if let previous { onRetry(previous) }
            do throws(ClientError) {
                let connection = try await connect()
                switch operation {
                case .createTopic:
                    try await createTopic(number, &mayHaveSucceeded, through: connection)
                case .alterConfigs: try await alterConfigs(number, through: connection)
                }
            } catch {
                previous = error
                if error.isRetriable { close() }
                throw error
            }
        }
    }

    private func createTopic(
        _ number: Int,
        _ mayHaveSucceeded: inout Bool,
        through connection: SocketConnection
    ) async throws(ClientError) {
        let name = "\(prefix)-\(number)"
        do {
            try await created.create(name, settings, through: connection)
        } catch {
            // The name is this run's own, so the earlier attempt created the topic.
            if mayHaveSucceeded, error.code == .topicAlreadyExists { return created.adopt(name) }
            if error.isRetriable { mayHaveSucceeded = true }
            throw error
        }
    }

    private func alterConfigs(
        _ number: Int,
        through connection: SocketConnection
    ) async throws(ClientError) {
        let change: ConfigChange = ("retention.ms", "\(86_400_000 + number)")
        let request = IncrementalAlterConfigsRequest(.topic, "\(prefix)-0", [change])
        let response = try await connection.call(request)
        guard let outcome = response.responses.first else {
            throw .malformedResponse("IncrementalAlterConfigs without the topic asked for")
        }
        try ClientError.check(outcome.errorCode, "IncrementalAlterConfigs")
    }
}
