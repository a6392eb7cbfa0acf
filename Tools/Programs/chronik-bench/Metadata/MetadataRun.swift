import KafkaClient
import Platform

/// Writes metadata through Kafka's protocol: topics made one after another, then configurations
/// changed and topics made by many clients at once.
struct MetadataRun {
    private static let sequentialTopics = 1_000

    let settings: BenchSettings
    let platform: any HostPlatform

    private var loop: EventLoop { platform.loops[0] }
    private func now() -> Int64 { platform.clock.monotonicNanoseconds }

    /// Must be called on the first loop.
    func run() async throws(BenchError) -> MetadataReport {
        try await ClusterClient.with(bootstrap: settings.bootstrap, on: loop, run(in:))
    }

    private func run(in cluster: ClusterClient) async throws(ClientError) -> MetadataReport {
        let single = makeWorkers(for: 1)
        let workers = makeWorkers(for: settings.clients)
        let result: Result<MetadataReport, ClientError>
        do {
            result = .success(try await measure(single, workers, brokers: cluster.addresses))
        } catch {
            result = .failure(error)
        }
        var created = CreatedTopics()
        for worker in single + workers {
            await worker.close()
            created.merge(await worker.created)
        }
        let deletes = settings.deletesTopics(afterRecords: 0)
        let topics = await created.finish(deleting: deletes, in: cluster)
        var report = try result.get()
        report.topics = topics
        return report
    }

    private func measure(
        _ single: [MetadataWorker],
        _ workers: [MetadataWorker],
        brokers: [SocketAddress]
    ) async throws(ClientError) -> MetadataReport {
        // The time makes the names differ from those of an earlier run.
        let prefix = "\(settings.topic)-\(platform.clock.wallMilliseconds)"
        var report = MetadataReport(settings: settings)
        let duration = settings.effectiveDuration ?? .seconds(10)
        try await connect(1, of: single, to: brokers, prefix: "\(prefix)-s")
        report.phases.append(
            try await phase(
                "create_sequential",
                "topics one after another",
                .createTopic,
                single,
                .max,
                limit: settings.records ?? Self.sequentialTopics
            )
        )
        for worker in single { await worker.close() }
        try await connect(settings.clients, of: workers, to: brokers, prefix: "\(prefix)-c")
        // Creates the topics to configure. This phase comes before many topics are created, since
        // their partitions keep the nodes busy for a while.
        for worker in workers { try await worker.run(.createTopic, until: .max, limit: 1) }
        report.phases.append(
            try await phase(
                "alter_concurrent",
                "configurations by \(settings.clients) clients",
                .alterConfigs,
                workers,
                duration
            )
        )
        report.phases.append(
            try await phase(
                "create_concurrent",
                "topics by \(settings.clients) clients",
                .createTopic,
                workers,
                duration
            )
        )
        return report
    }

    private func makeWorkers(for clients: Int) -> [MetadataWorker] {
        platform.loops.prefix(clients).map {
            MetadataWorker(settings, clock: platform.clock, on: $0)
        }
    }

    private func connect(
        _ count: Int,
        of workers: [MetadataWorker],
        to brokers: [SocketAddress],
        prefix: String
    ) async throws(ClientError) {
        for number in 0..<count {
            try await workers[number % workers.count].connect(number, to: brokers, prefix: prefix)
        }
    }

    private func phase(
        _ name: String,
        _ title: String,
        _ operation: MetadataClient.Operation,
        _ workers: [MetadataWorker],
        _ duration: Int64,
        limit: Int = .max
    ) async throws(ClientError) -> MetadataReport.Phase {
        if !settings.isQuiet { StandardError.write("\(title)\n") }
        let processor = ProcessorTime.now()
        let start = now()
        let deadline = duration == .max ? .max : start + duration
        let failure = await withTaskGroup(of: ClientError?.self) { group in
            for worker in workers {
                group.addTask {
                    do throws(ClientError) {
                        try await worker.run(operation, until: deadline, limit: limit)
                        return nil
                    } catch {
                        return error
                    }
                }
            }
            var first: ClientError?
            for await failure in group where first == nil { first = failure }
            return first
        }
        if let failure { throw failure }
        let seconds = Double(now() - start) / 1e9
        var tally = MetadataTally()
        for worker in workers { tally.merge(await worker.tally) }
        return .init(
            name: name,
            title: title,
            seconds: seconds,
            tally: tally,
            processorSeconds: ProcessorTime.now().since(processor).total
        )
    }
}

/// The results of a metadata run.
struct MetadataReport: Sendable {
    struct Phase: Sendable {
        let name: String
        let title: String
        let seconds: Double
        let tally: MetadataTally
        let processorSeconds: Double

        var perSecond: Double { Double(tally.writes) / max(1e-9, seconds) }
    }

    private static let quantiles: [(name: String, fraction: Double)] = [
        ("p50", 0.5), ("p99", 0.99), ("p99.9", 0.999),
    ]

    let settings: BenchSettings
    var phases: [Phase] = []
    var topics = CreatedTopics.Outcome()

    /// Whether every request succeeded.
    var isComplete: Bool { phases.allSatisfy { $0.tally.errors.isEmpty && $0.tally.writes > 0 } }

    var json: JSONValue {
        var members: [(name: String, value: JSONValue)] = [
            ("command", .string(settings.mode.rawValue)),
            ("clients", .integer(settings.clients)),
            ("partitions", .integer(Int(settings.partitions))),
        ]
        for phase in phases {
            var figures: [(name: String, value: JSONValue)] = [
                ("seconds", .number(phase.seconds)),
                ("writes", .integer(phase.tally.writes)),
                ("writes_per_second", .number(phase.perSecond)),
                ("processor_seconds", .number(phase.processorSeconds)),
            ]
            for (name, fraction) in Self.quantiles {
                let value = Double(phase.tally.latency.quantile(fraction)) / 1e3
                figures.append(("\(name)_microseconds", .number(value)))
            }
            figures.append(
                (
                    "errors",
                    .object(
                        phase.tally.errors.sorted { $0.key < $1.key }
                            .map { ($0.key, .integer($0.value)) }
                    )
                )
            )
            let retries = phase.tally.retries.sorted { $0.key < $1.key }
            figures.append(("retries", .object(retries.map { ($0.key, .integer($0.value)) })))
            members.append((phase.name, .object(figures)))
        }
        return .object(members + topics.json)
    }

    var table: String {
        var text = ""
        for phase in phases {
            text += "\(phase.title)\n  \(Decimals.grouped(Int(phase.perSecond))) a second ("
            text += "\(Decimals.grouped(phase.tally.writes)) in "
            text += "\(Decimals.text(phase.seconds, 2)) s)"
            for (name, fraction) in Self.quantiles {
                let value = Double(phase.tally.latency.quantile(fraction)) / 1e6
                text += ", \(name) \(Decimals.text(value, 3)) ms"
            }
            text += "\n"
            for (name, count) in phase.tally.errors.sorted(by: { $0.key < $1.key }) {
                text += "  \(name): \(count)\n"
            }
            for (name, count) in phase.tally.retries.sorted(by: { $0.key < $1.key }) {
                text += "  retries, \(name): \(count)\n"
            }
        }
        return text + "topics: \(topics.deleted) deleted, \(topics.kept) kept\n"
    }
}
