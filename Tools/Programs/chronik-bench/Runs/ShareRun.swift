import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Fills a topic, and measures how fast the members of a new share group accept its records.
struct ShareRun {
    private static let defaultRecords = 1_000_000

    let settings: BenchSettings
    let platform: any HostPlatform

    private var records: Int { settings.records ?? Self.defaultRecords }

    /// Must be called on the first loop.
    func measure(
        _ layout: TopicLayout,
        brokers: [SocketAddress]
    ) async throws(ClientError) -> RunReport {
        // Unlike the other loads, this one leaves its retries to the client.
        var client = ClientSettings.bench
        client.retryTimeout = settings.retryTimeout
        let clusters = platform.loops.map { ClusterClient(bootstrap: brokers, client, on: $0) }
        let cluster = clusters[0]
        defer { cluster.close() }
        var generator = platform.makeGenerator()
        let group = "chronik-bench-\(KafkaUUID(from: &generator))"
        var configs: [(key: String, value: String?)] = [("share.auto.offset.reset", "earliest")]
        if settings.isOrderedByKey { configs.append(("share.ordering", "key")) }
        try await configure(group, configs, in: cluster)
        let result: Result<RunReport, ClientError>
        do {
            try await fill(layout, in: cluster)
            let ids = (0..<settings.consumers).map { _ in KafkaUUID(from: &generator) }
            result = .success(try await consume(layout, in: group, as: ids, clusters))
        } catch {
            result = .failure(error)
        }
        var request = DeleteGroupsRequest()
        request.groupsNames = [group]
        _ = try? await cluster.send(request, to: .group(group)) { $0.results.map(\.errorCode) }
        try? await configure(group, configs.map { ($0.key, nil) }, in: cluster)
        return try result.get()
    }

    private func consume(
        _ layout: TopicLayout,
        in group: String,
        as memberIDs: [KafkaUUID],
        _ clusters: [ClusterClient]
    ) async throws(ClientError) -> RunReport {
        let workers = memberIDs.enumerated().map { number, id in
            ShareWorker(settings, group: group, memberID: id, in: clusters[number % clusters.count])
        }
        let joins = await each(of: workers) { await $0.join() }
        if let failure = joins.compactMap(\.self).first {
            _ = await each(of: workers) { await $0.leave() }
            throw failure
        }
        let (processor, start) = (ProcessorTime.now(), platform.clock.monotonicNanoseconds)
        let deadline = settings.durationMilliseconds.map { start + .milliseconds($0.rawValue) }
        let progress = ShareLoadProgress(wanted: records, deadline: deadline ?? .max, now: start)
        let tallies = await each(of: workers) { await $0.run(progress) }
        return RunReport(
            settings: settings,
            partitions: layout.partitionCount,
            seconds: Double(platform.clock.monotonicNanoseconds - start) / 1e9,
            sent: 0,
            acknowledged: 0,
            tally: tallies.reduce(into: Tally()) { $0.merge($1) },
            consumed: nil,
            processor: ProcessorTime.now().since(processor)
        )
    }

    private func each<Value: Sendable>(
        of workers: [ShareWorker],
        _ body: @escaping @Sendable (ShareWorker) async -> Value
    ) async -> [Value] {
        await withTaskGroup(of: Value.self) { tasks in
            for worker in workers {
                tasks.addTask(executorPreference: worker.loop) { await body(worker) }
            }
            return await tasks.reduce(into: []) { $0.append($1) }
        }
    }

    /// Adds the records that the topic lacks; each partition cycles through the keys.
    private func fill(_ layout: TopicLayout, in cluster: ClusterClient) async throws(ClientError) {
        let starts = try await layout.offsets(at: .earliest, in: cluster)
        let present = try await layout.offsets(at: .latest, in: cluster)
            .reduce(0) { $0 &+ $1.value &- (starts[$1.key] ?? 0) }
        let missing = records - Int(max(0, present))
        let producer = try await TopicProducer(
            topic: layout.topic,
            codec: settings.compression,
            in: cluster
        )
        let value = ByteSlice([UInt8](repeating: UInt8(ascii: "v"), count: settings.recordBytes))
        let (size, partitions) = (settings.effectiveRecordsPerRequest, layout.partitionCount)
        // A request has one batch for each partition.
        for first in stride(from: 0, to: missing, by: size * partitions) {
            try await producer.send(
                (0..<min(size * partitions, missing - first)).map { index in
                    let position = first / partitions + index % size
                    let key = settings.keys.map { ByteSlice(String(position % $0)) }
                    var message = TopicProducer.Message(key: key, value: value)
                    message.partition = Int32(index / size)
                    return message
                }
            )
        }
    }

    /// A value of `nil` removes its key.
    private func configure(
        _ group: String,
        _ configs: [(key: String, value: String?)],
        in cluster: ClusterClient
    ) async throws(ClientError) {
        let request = IncrementalAlterConfigsRequest(.group, group, configs)
        let response = try await cluster.send(request, to: .controller) {
            $0.responses.map(\.errorCode)
        }
        for result in response.responses {
            let subject = "the configuration of group \(group)"
            try ClientError.check(result.errorCode, subject, message: result.errorMessage)
        }
    }
}
