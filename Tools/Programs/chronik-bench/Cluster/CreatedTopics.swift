import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// The topics that a run has created, which are the only ones it may delete.
struct CreatedTopics: Sendable {
    /// How many of the topics were deleted or kept.
    struct Outcome: Sendable {
        var deleted = 0
        var kept = 0
        /// Why a topic that should have been deleted was not.
        var failure: ClientError?

        var json: [(name: String, value: JSONValue)] {
            [("deleted_topics", .integer(deleted)), ("kept_topics", .integer(kept))]
        }
    }

    private struct Topic {
        let name: String
        /// Zero if the broker did not report it.
        let id: KafkaUUID
    }

    private static let topicsPerRequest = 100

    private var topics: [Topic] = []

    mutating func merge(_ other: CreatedTopics) { topics += other.topics }

    /// Notes a topic whose creation succeeded although its response was lost.
    mutating func adopt(_ name: String) { topics.append(Topic(name: name, id: .zero)) }

    /// Creates a topic, and notes it only if the broker says that this request created it.
    mutating func create(
        _ name: String,
        _ settings: BenchSettings,
        through connection: SocketConnection
    ) async throws(ClientError) {
        let version = try connection.version(of: CreateTopicsRequest.self)
        // Before version 4, a request cannot ask for the broker's default.
        let replicas = settings.replicationFactor
        let request = CreateTopicsRequest(
            [name],
            partitions: settings.partitions,
            replicas: replicas < 0 && version < 4 ? 1 : replicas,
            timeoutMs: 30_000
        )
        guard let result = try await connection.call(request, version: version).topics.first else {
            throw .malformedResponse("CreateTopics without the topic asked for")
        }
        try ClientError.check(result.errorCode, "topic \(name) cannot be created")
        topics.append(Topic(name: name, id: result.topicId))
    }

    /// Deletes or keeps them all; a failure is reported, and leaves the run's figures valid.
    func finish(deleting: Bool, in cluster: ClusterClient) async -> Outcome {
        var outcome = Outcome(kept: topics.count)
        guard deleting else { return outcome }
        for start in stride(from: 0, to: topics.count, by: Self.topicsPerRequest) {
            var rest = Array(topics[start...].prefix(Self.topicsPerRequest))
            let count = rest.count
            do throws(ClientError) {
                try await cluster.retrying(for: ClusterClient.setupTimeout) {
                    () async throws(ClientError) in try await Self.delete(&rest, in: cluster)
                }
            } catch {
                outcome.failure = error
            }
            outcome.deleted += count - rest.count
            if outcome.failure != nil { break }
        }
        outcome.kept -= outcome.deleted
        if let failure = outcome.failure {
            StandardError.write(
                "chronik-bench: \(failure); delete the \(outcome.kept) remaining topics yourself\n"
            )
        }
        return outcome
    }

    /// Removes from `topics` those that are gone, and throws unless that is all of them.
    private static func delete(
        _ topics: inout [Topic],
        in cluster: ClusterClient
    ) async throws(ClientError) {
        let connection = try await cluster.connectToController()
        defer { connection.close() }
        let version = try connection.version(of: DeleteTopicsRequest.self)
        let response = try await connection.call(request(topics, version), version: version)
        let gone = [ErrorCode.none, .unknownTopicOrPartition, .unknownTopicId].map(\.rawValue)
        for result in response.responses where gone.contains(result.errorCode) {
            topics.removeAll {
                $0.name == result.name || ($0.id != .zero && $0.id == result.topicId)
            }
        }
        guard let left = topics.first else { return }
        guard let failed = response.responses.first(where: { !gone.contains($0.errorCode) }) else {
            throw .malformedResponse("DeleteTopics without topic \(left.name)")
        }
        let name = failed.name ?? left.name
        try ClientError.check(failed.errorCode, "topic \(name) cannot be deleted")
    }

    /// Names topics by id if possible, since the name may belong to another client's topic by then.
    private static func request(_ topics: [Topic], _ version: Int16) -> DeleteTopicsRequest {
        var request = DeleteTopicsRequest()
        request.timeoutMs = 30_000
        guard version >= 6 else {
            request.topicNames = topics.map(\.name)
            return request
        }
        request.topics = topics.map {
            var topic = DeleteTopicsRequest.DeleteTopicState()
            topic.name = $0.id == .zero ? $0.name : nil
            topic.topicId = $0.id
            return topic
        }
        return request
    }
}
