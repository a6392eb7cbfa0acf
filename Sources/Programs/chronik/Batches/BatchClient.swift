import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Asks brokers about many items in few requests; an item that fails does not stop the others.
final class BatchClient {
    /// The result for one item in a response.
    struct Entry<Key, Value> {
        let key: Key
        let result: Result<Value, ClientError>
        /// A part of the value has a transient error, so the item is retried; the last value counts.
        var isPartial = false

        /// `subject` names the item in an error.
        init(
            _ key: Key,
            _ value: Value,
            code: Int16,
            _ subject: @autoclosure () -> String,
            message: String? = nil
        ) {
            self.key = key
            result =
                code == 0
                ? .success(value) : .failure(.errorCode(code, subject(), message: message))
        }

        init(
            _ key: Key,
            _ value: Value,
            _ item: some ItemResult,
            _ subject: @autoclosure () -> String
        ) {
            self.init(key, value, code: item.errorCode, subject(), message: item.errorMessage)
        }
    }

    /// Selects the broker that gets the request about an item.
    enum Route<Key> {
        case to(Destination)
        case leader((Key) -> TopicPartition)
        case coordinator(CoordinatorKind, (Key) -> String)
    }

    static let itemsPerRequest = 1_000
    /// How long a broker may take for a change; shorter than the client's own request timeout.
    static let changeTimeoutMilliseconds: Int32 = 30_000

    let context: CommandContext
    let cluster: ClusterClient
    let failures: FailureReport
    /// Overrides the retry timeout of the client's settings.
    var retryTimeout: Nanoseconds?

    init(_ context: CommandContext, _ cluster: ClusterClient) {
        self.context = context
        self.cluster = cluster
        failures = FailureReport(context.output)
    }

    /// Connects and runs `body`; the command fails afterwards if any item did.
    static func run(
        _ context: CommandContext,
        _ body: (BatchClient) async throws -> Void
    ) async throws {
        let client = BatchClient(context, try await context.connect())
        try await body(client)
        try client.failures.check()
    }

    /// Returns a result for every key; keys that fail while a leader or a coordinator moves are
    /// retried.
    ///
    /// Each broker has `inFlight` requests at a time, with at most `limit` keys each.
    func ask<Key: Hashable, Request: KafkaRequest, Value>(
        about keys: [Key],
        _ route: Route<Key>,
        versions: ClosedRange<Int16> = Request.validVersions,
        limit: Int = itemsPerRequest,
        inFlight: Int = 1,
        request: ([Key]) -> Request,
        entries: (Request.Response, [Key]) -> [Entry<Key, Value>]
    ) async throws(ClientError) -> [Key: Result<Value, ClientError>] {
        var results: [Key: Result<Value, ClientError>] = [:]
        var (pending, window, isRetry) = (keys, RetryWindow(), false)
        repeat {
            var queues: [Destination: ArraySlice<Key>] = [:]
            var again: [Key] = []
            for (key, place) in zip(pending, try await locate(pending, route, afresh: isRetry)) {
                switch place {
                case .success(let destination): queues[destination, default: []].append(key)
                case .failure(let error):
                    results[key] = .failure(error)
                    if error.code == .leaderNotAvailable { again.append(key) }
                }
            }
            while !queues.isEmpty {
                let round = limit * inFlight
                let batches = queues.flatMap { destination, queue in
                    stride(from: 0, to: min(queue.count, round), by: limit).map {
                        (to: destination, keys: Array(queue.dropFirst($0).prefix(limit)))
                    }
                }
                queues = queues.compactMapValues { $0.count > round ? $0.dropFirst(round) : nil }
                let responses = await cluster.concurrently(
                    batches.map { (request($0.keys), $0.to) }
                ) { [cluster] item async throws(ClientError) in
                    try await cluster.sendOnce(item.0, to: item.1, versions: versions)
                }
                for (batch, response) in zip(batches, responses) {
                    let found = response.map {
                        Dictionary(entries($0, batch.keys).map { ($0.key, $0) }) { $1 }
                    }
                    let absent = ClientError.malformedResponse("it lacks an item of the request")
                    for key in batch.keys {
                        let result = found.flatMap { $0[key]?.result ?? .failure(absent) }
                        results[key] = result
                        let isPartial = (try? found.get())?[key]?.isPartial == true
                        if result.isTransient || isPartial { again.append(key) }
                    }
                }
                if !queues.isEmpty {
                    let (done, total) = (Int64(results.count), Int64(keys.count))
                    context.output.progress("\(done) of \(total)", done: done, of: total)
                }
            }
            if again.isEmpty { break }
            (pending, isRetry) = (again, true)
        } while await cluster.backOff(&window, timeout: retryTimeout)
        return results
    }

    /// Sends the same request to every broker.
    func askEveryBroker<Request: KafkaRequest>(
        _ request: Request,
        errorCode: @escaping @Sendable (Request.Response) -> Int16
    ) async -> [Result<Request.Response, ClientError>] {
        let brokers = cluster.routes.brokers.keys.sorted()
        let responses = await cluster.send(each: brokers.map { (request, .broker($0)) }) {
            [errorCode($0)]
        }
        return zip(brokers, responses).map { broker, response in
            response.flatMap {
                errorCode($0) == 0
                    ? .success($0) : .failure(.errorCode(errorCode($0), "broker \(broker)"))
            }
        }
    }

    private func locate<Key>(
        _ keys: [Key],
        _ route: Route<Key>,
        afresh: Bool
    ) async throws(ClientError) -> [Result<Destination, ClientError>] {
        switch route {
        case .to(let destination):
            if afresh { _ = try await cluster.metadata() }
            return keys.map { _ in .success(destination) }
        case .leader(let partition):
            let partitions = keys.map(partition)
            if afresh { _ = try await cluster.metadata(of: partitions.map(\.topic).distinct) }
            return partitions.map {
                cluster.routes.node(of: .leader($0)).map { .success(.broker($0)) }
                    ?? .failure(.refused(.leaderNotAvailable, "partition \($0)"))
            }
        case .coordinator(let kind, let id):
            let ids = keys.map(id)
            let unknown = ids.distinct.filter {
                afresh || cluster.routes.node(of: .coordinator(kind, $0)) == nil
            }
            let found =
                unknown.isEmpty ? [:] : try await cluster.coordinators(of: unknown, kind: kind)
            return ids.map { id in
                let known = cluster.routes.node(of: .coordinator(kind, id))
                return found[id]?.map(Destination.broker)
                    ?? .success(known.map(Destination.broker) ?? .coordinator(kind, id))
            }
        }
    }
}

extension Dictionary {
    /// The entries that belong to one request's batch of keys.
    func only(_ batch: [Key]) -> Self { batch.reduce(into: [:]) { $0[$1] = self[$1] } }
}

extension Result where Failure == ClientError {
    var error: ClientError? { if case .failure(let error) = self { error } else { nil } }

    fileprivate var isTransient: Bool {
        error.map { $0.isNetworkFailure || $0.code?.isTransient == true } ?? false
    }
}
