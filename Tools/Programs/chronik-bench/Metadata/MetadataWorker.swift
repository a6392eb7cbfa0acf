import KafkaClient
import Platform

/// Clients on one event loop, each with one request under way.
actor MetadataWorker: LoopActor {
    nonisolated let loop: EventLoop

    private let settings: BenchSettings
    private let clock: any Clock
    private var clients: [MetadataClient] = []
    private(set) var tally = MetadataTally()

    init(_ settings: BenchSettings, clock: any Clock, on loop: EventLoop) {
        self.settings = settings
        self.clock = clock
        self.loop = loop
    }

    var created: CreatedTopics { clients.reduce(into: CreatedTopics()) { $0.merge($1.created) } }

    func connect(
        _ number: Int,
        to brokers: [SocketAddress],
        prefix: String
    ) async throws(ClientError) {
        let cluster = ClusterClient(bootstrap: brokers, .bench, on: loop)
        let client = MetadataClient(cluster, settings, prefix: "\(prefix)-\(number)")
        _ = try await cluster.retrying(for: settings.retryTimeout) { () async throws(ClientError) in
            try await client.connect()
        }
        clients.append(client)
    }

    /// Has every client write, one request after another, until the time is over or it reaches
    /// `limit`.
    func run(
        _ operation: MetadataClient.Operation,
        until deadline: Int64,
        limit: Int
    ) async throws(ClientError) {
        tally = MetadataTally()
        let failure = await withTaskGroup(of: ClientError?.self) { group in
            for index in clients.indices {
                group.addTask(executorPreference: loop) {
                    await self.drive(index, operation, until: deadline, limit: limit)
                }
            }
            var first: ClientError?
            for await failure in group where first == nil { first = failure }
            return first
        }
        if let failure { throw failure }
    }

    private func drive(
        _ index: Int,
        _ operation: MetadataClient.Operation,
        until deadline: Int64,
        limit: Int
    ) async -> ClientError? {
        let client = clients[index]
        var count = 0
        while count < limit {
            let departure = clock.monotonicNanoseconds
            guard departure < deadline else { break }
            do throws(ClientError) {
                try await client.perform(operation) { tally.retries[$0.reason, default: 0] += 1 }
                tally.count(clock.monotonicNanoseconds - departure, nil)
            } catch {
                guard case .errorCode = error else { return error }
                tally.count(clock.monotonicNanoseconds - departure, error.reason)
                // Every further request would be retried as long, to no purpose.
                if error.isRetriable { break }
            }
            count += 1
        }
        return nil
    }

    func close() {
        for client in clients { client.close() }
    }
}

/// The results of the requests.
struct MetadataTally: Sendable {
    private(set) var latency = QuantileHistogram()
    private(set) var errors: [String: Int] = [:]
    var retries: [String: Int] = [:]

    var writes: Int { Int(latency.count) }

    /// Counts a response; only successful requests count as writes.
    mutating func count(_ nanoseconds: Int64, _ failure: String?) {
        if let failure {
            errors[failure, default: 0] += 1
        } else {
            latency.record(nanoseconds)
        }
    }

    mutating func merge(_ other: MetadataTally) {
        latency.merge(other.latency)
        retries.merge(other.retries) { $0 + $1 }
        errors.merge(other.errors) { $0 + $1 }
    }
}
