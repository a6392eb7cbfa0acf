import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// Sends a client's requests to coordinators and leaders, and retries them.
final class RetryingClient: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    enum Destination: Hashable {
        case groupCoordinator(String)
        case transactionCoordinator(String)
        case leader(TopicPartition)
    }

    enum Outcome<Response> {
        case done(Response)
        /// An error that retrying does not help; `isCertain` if no earlier attempt can take effect.
        case refused(ErrorCode, isCertain: Bool)
        case unknown
    }

    static let maxAttempts = 30
    /// The request had no effect, and the same node will take it soon.
    private static let busy: [ErrorCode] = [.concurrentTransactions, .unstableOffsetCommit]

    let client: SimulatedClient
    private let requestTimeout: Int64
    private var coordinators: [Destination: Int32] = [:]
    private(set) var isClosed = false
    /// The number of requests whose outcome the client does not know.
    private(set) var lostResponses = 0

    init(_ name: String, requestTimeout: Int64, in world: ClusterWorld) {
        client = SimulatedClient(name, in: world)
        self.requestTimeout = requestTimeout
    }

    /// Drops the connections, and sends nothing more.
    func close() {
        isClosed = true
        client.closeAll()
    }

    /// Sends a request until it succeeds or is refused, or the attempts are used up.
    func send<Request: KafkaRequest>(
        _ request: Request,
        version: Int16,
        to destination: Destination,
        attempts: Int = maxAttempts,
        errorCode: (Request.Response) -> Int16?
    ) async -> Outcome<Request.Response> {
        var isCertain = true
        for attempt in 0..<attempts where !isClosed {
            if attempt > 0 {
                await client.pause(upTo: .milliseconds(Int64(min(attempt * 20, 200))))
            }
            guard let node = await find(destination), !isClosed else { continue }
            let response = await client.ask(node, request, version: version, within: requestTimeout)
            if let response {
                let error =
                    errorCode(response).flatMap { ErrorCode(rawValue: $0) } ?? .unknownServerError
                if error == .none { return .done(response) }
                if Self.busy.contains(error) { continue }
                if !error.isRetriable { return .refused(error, isCertain: isCertain) }
            }
            isCertain = false
            lostResponses += 1
            forget(destination)
        }
        return .unknown
    }

    private func find(_ destination: Destination) async -> Int32? {
        if let known = coordinators[destination] { return known }
        let (key, kind): (String, CoordinatorKind)
        switch destination {
        case .leader(let partition): return await client.leader(of: partition)
        case .groupCoordinator(let group): (key, kind) = (group, .group)
        case .transactionCoordinator(let id): (key, kind) = (id, .transaction)
        }
        let node = await client.coordinator(of: key, kind: kind, within: requestTimeout)
        if let node { coordinators[destination] = node }
        return node
    }

    private func forget(_ destination: Destination) {
        coordinators[destination] = nil
        if case .leader(let partition) = destination { client.forgetLeader(of: partition) }
    }

    /// A group's offset once no transaction has one pending: -1 for none, `nil` without a response.
    func stableOffset(group: String, of partition: TopicPartition) async -> Int64? {
        var request = OffsetFetchRequest(group: group, [partition])
        request.requireStable = true
        let world = client.world
        world.record(.asksCommitted(process: client.name, group: group))
        let outcome = await send(request, version: 7, to: .groupCoordinator(group)) {
            $0.errorCode != 0 ? $0.errorCode : $0.topics.first?.partitions.first?.errorCode
        }
        if case .refused(let error, _) = outcome {
            world.report(.wrongResponse, "\(client.name) gets \(error) for the offsets of \(group)")
        }
        guard case .done(let response) = outcome,
            let offset = response.topics.first?.partitions.first?.committedOffset
        else { return nil }
        world.record(.committed(process: client.name, group: group, partition, offset: offset))
        return offset
    }

    func latestOffset(of partition: TopicPartition, isolationLevel: Int8) async -> Int64? {
        var request = PartitionReader.lookup(-1, in: partition)
        request.replicaId = -1
        request.isolationLevel = isolationLevel
        let outcome = await send(request, version: 5, to: .leader(partition), attempts: 3) {
            $0.topics.first?.partitions.first?.errorCode
        }
        guard case .done(let response) = outcome else { return nil }
        return response.topics.first?.partitions.first?.offset
    }
}
