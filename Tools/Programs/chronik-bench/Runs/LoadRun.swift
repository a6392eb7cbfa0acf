import KafkaClient
import KafkaProtocol
import Platform

/// A run against a broker: connects, loads, shows progress, reports.
struct LoadRun {
    private static let drainTimeout = Int64.seconds(10)

    let settings: BenchSettings
    let platform: any HostPlatform

    private var loop: EventLoop { platform.loops[0] }
    private func now() -> Int64 { platform.clock.monotonicNanoseconds }

    /// Must be called on the first loop.
    func run() async throws(BenchError) -> RunReport {
        try await ClusterClient.with(bootstrap: settings.bootstrap, on: loop, run(in:))
    }

    private func run(in cluster: ClusterClient) async throws(ClientError) -> RunReport {
        var created = CreatedTopics()
        do {
            try await createTopicIfMissing(in: cluster, &created)
            var report = try await measure(in: cluster)
            let deletes = settings.deletesTopics(afterRecords: report.tally.records)
            report.topics = await created.finish(deleting: deletes, in: cluster)
            return report
        } catch {
            _ = await created.finish(deleting: settings.deletesTopics(afterRecords: 0), in: cluster)
            throw error
        }
    }

    private func measure(in cluster: ClusterClient) async throws(ClientError) -> RunReport {
        let (layout, starts, ends) = try await waitForLeaders(in: cluster)
        let brokers = cluster.addresses
        if settings.mode == .share {
            return try await ShareRun(settings: settings, platform: platform)
                .measure(layout, brokers: brokers)
        }
        let consumers =
            settings.mode == .produce
            ? nil : try await makeConsumers(layout, brokers, from: starts, to: ends)
        let producers = settings.mode == .consume ? nil : try await makeProducers(layout, brokers)
        let processor = ProcessorTime.now()
        // Producers wait for a common start; consumers alone begin at once.
        let start = now() + (producers == nil ? 0 : .milliseconds(5))
        let progress = Task(executorPreference: loop) {
            await showProgress(producers ?? [], consumers ?? [], from: start)
        }
        defer { progress.cancel() }
        async let reading: Void = runConsumers(consumers ?? [], from: start)
        if let producers {
            await runProducers(producers, from: start)
            var end = now()
            let made = await Self.sum(producers)
            if let consumers {
                await drain(consumers, until: made.records * settings.consumerGroups)
            }
            // The rate of a keyed load is that of delivery.
            if settings.mode == .keyed { end = now() }
            await reading
            let read = await Self.sum(consumers ?? [])
            return RunReport(
                settings: settings,
                partitions: layout.partitionCount,
                seconds: Double(end - start) / 1e9,
                sent: made.sentRecords,
                acknowledged: made.records,
                tally: made,
                consumed: consumers == nil ? nil : read,
                processor: ProcessorTime.now().since(processor)
            )
        }
        await reading
        let seconds = Double(now() - start) / 1e9
        let read = await Self.sum(consumers ?? [])
        return RunReport(
            settings: settings,
            partitions: layout.partitionCount,
            seconds: seconds,
            sent: 0,
            acknowledged: 0,
            tally: read,
            consumed: nil,
            processor: ProcessorTime.now().since(processor)
        )
    }

    // MARK: The topic

    private func createTopicIfMissing(
        in cluster: ClusterClient,
        _ created: inout CreatedTopics
    ) async throws(ClientError) {
        try await cluster.retrying(for: ClusterClient.setupTimeout) {
            () async throws(ClientError) in
            do throws(ClientError) {
                _ = try await TopicLayout.read(settings.topic, from: cluster)
                return
            } catch {
                guard error.code == .unknownTopicOrPartition else { throw error }
            }
            let connection = try await cluster.connectToController()
            defer { connection.close() }
            do throws(ClientError) {
                try await created.create(settings.topic, settings, through: connection)
            } catch {
                guard error.code == .topicAlreadyExists else { throw error }
            }
        }
    }

    /// Returns once every partition is served, with the offsets between which consumers read.
    private func waitForLeaders(
        in cluster: ClusterClient
    ) async throws(ClientError) -> (TopicLayout, starts: [Int32: Int64], ends: [Int32: Int64]) {
        let isConsume = settings.mode == .consume
        let stopsAtEnd = isConsume && settings.records == nil && settings.effectiveDuration == nil
        let timeout = max(ClusterClient.setupTimeout, settings.retryTimeout)
        return try await cluster.retrying(for: timeout) { () async throws(ClientError) in
            let layout = try await TopicLayout.read(settings.topic, from: cluster)
            let starts = try await layout.offsets(
                at: isConsume ? settings.from : .latest,
                in: cluster
            )
            return (
                layout, starts,
                stopsAtEnd ? try await layout.offsets(at: .latest, in: cluster) : [:]
            )
        }
    }

    // MARK: Workers

    private func makeProducers(
        _ layout: TopicLayout,
        _ brokers: [SocketAddress]
    ) async throws(ClientError) -> [ProduceWorker] {
        let plan = ProducePlan(settings, layout)
        let workers = platform.loops.map {
            ProduceWorker(
                plan,
                LoadContext(layout, brokers: brokers, on: $0),
                pacingWorker: platform.makeWorker(name: "pacer-\($0.index)")
            )
        }
        for number in 0..<settings.producers {
            try await workers[number % workers.count].add(number)
        }
        return workers
    }

    private func makeConsumers(
        _ layout: TopicLayout,
        _ brokers: [SocketAddress],
        from starts: [Int32: Int64],
        to ends: [Int32: Int64]
    ) async throws(ClientError) -> [ConsumeWorker] {
        let isRoundTrip = settings.measuresEndToEnd
        let plan = ConsumePlan(
            layout: layout,
            consumers: settings.consumers,
            starts: starts,
            ends: ends,
            maxBytes: settings.maxBytes,
            maxPartitionBytes: settings.maxPartitionBytes ?? settings.maxBytes,
            durationNanoseconds: isRoundTrip ? nil : settings.effectiveDuration,
            retryTimeout: settings.retryTimeout,
            measuresEndToEnd: isRoundTrip,
            recordSpacing: settings.keyedPlan(partitions: layout.partitionCount)?.spacing,
            progress: ConsumeProgress(wanted: isRoundTrip ? nil : settings.records)
        )
        let workers = platform.loops.map {
            ConsumeWorker(plan, LoadContext(layout, brokers: brokers, on: $0))
        }
        for number in 0..<settings.consumers * settings.consumerGroups {
            try await workers[number % workers.count].add(number % settings.consumers)
        }
        return workers
    }

    private func runProducers(_ workers: [ProduceWorker], from start: Int64) async {
        await withDiscardingTaskGroup { group in
            for worker in workers { group.addTask { await worker.run(from: start) } }
        }
    }

    private func runConsumers(_ workers: [ConsumeWorker], from start: Int64) async {
        await withDiscardingTaskGroup { group in
            for worker in workers { group.addTask { await worker.run(from: start) } }
        }
    }

    /// Gives the consumers of a round trip time to get the last records, then ends them.
    private func drain(_ workers: [ConsumeWorker], until records: Int) async {
        let deadline = now() + max(Self.drainTimeout, settings.retryTimeout.rawValue)
        while await Self.sum(workers).distinctRecords < records && now() < deadline {
            await loop.sleep(nanoseconds: .milliseconds(2))
        }
        for worker in workers { await worker.stop() }
    }

    private static func sum(_ workers: [ProduceWorker]) async -> Tally {
        var total = Tally()
        for worker in workers { total.merge(await worker.snapshot()) }
        return total
    }

    private static func sum(_ workers: [ConsumeWorker]) async -> Tally {
        var total = Tally()
        for worker in workers { total.merge(await worker.snapshot()) }
        return total
    }

    // MARK: Progress

    private func showProgress(
        _ producers: [ProduceWorker],
        _ consumers: [ConsumeWorker],
        from start: Int64
    ) async {
        guard !settings.isQuiet else { return }
        var line = ProgressLine()
        while true {
            await loop.sleep(nanoseconds: .seconds(1))
            if Task.isCancelled { return }
            let made = await Self.sum(producers)
            let read = await Self.sum(consumers)
            let isProducing = !producers.isEmpty
            line.show(
                isProducing ? made : read,
                consumed: isProducing && !consumers.isEmpty ? read : nil,
                at: now() - start
            )
        }
    }
}
