import Admin
import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Security

/// The console's list of topics, one topic's details, and the tiered topics.
struct TopicPages {
    private enum Sort: String, CaseIterable { case name, partitions, size, records, rate, lag }

    let client: ConsoleContext

    private var history: ClusterHistory { client.sources.service.history }

    private func visibleTopics(matching page: ConsolePage) async -> [MetadataImage.Topic] {
        await client.worker.run { [client] in
            let access = client.access(.metadata)
            return client.image.sortedTopics.filter {
                page.matches($0.name) && access.isVisible($0.name)
            }
        }
    }

    private func figures(ofTopic name: String? = nil) async -> TopicFigures {
        let cluster = client.cluster
        async let groups = GroupPages(client: client).lags(
            of: name.map(GroupSelection.topic) ?? .all
        ).groups
        async let asked = history.currentTraffic()
        let window = await history.counterWindow()
        let partitions =
            if let window { window.now.partitions } else {
                await client.statistics.partitions(of: name.map { [$0] })
            }
        let traffic = await asked
        let (view, readings, lags) = (await cluster.view(), await cluster.readings(), await groups)
        return await client.worker.run { [sources = client.sources] in
            TopicFigures(
                sources: sources,
                view: view,
                readings: readings,
                partitions: partitions,
                traffic: traffic,
                window: window,
                groups: lags
            )
        }
    }

    func list(_ parameters: ConsoleParameters) async throws(ConsoleError) -> JSONValue {
        let page = try ConsolePage(parameters)
        let sort: Sort = try parameters.choice("sort", default: .name)
        let listsInternal = try parameters.flag("internal", default: false)
        let (topics, figures) = (await visibleTopics(matching: page), await figures())
        return await client.worker.run { [client] in
            let rows = topics.filter { listsInternal || !$0.isInternal }.map(figures.row)
            let selected =
                switch sort {
                case .name: page.select(rows, sortedBy: \.topic.name)
                case .partitions: page.select(rows, sortedBy: \.topic.partitions.count)
                case .size: page.select(rows, sortedBy: \.bytes)
                case .records: page.select(rows, sortedBy: \.records.count)
                // An unknown rate may be above 0, so idle topics must not hide it.
                case .rate: page.select(rows) { $0.rates?.bytesIn ?? .leastNonzeroMagnitude }
                case .lag: page.select(rows) { $0.groups.first?.lag ?? -1 }
                }
            return .object([
                "total": .integer(rows.count),
                "topics": .array(selected.map { figures.json(of: $0, maxGroups: 5) }),
                "missing_nodes": .nodes(client.missingNodes(of: topics, found: figures.partitions)),
            ])
        }
    }

    func details(of name: String) async throws(ConsoleError) -> JSONValue {
        let topic = try client.topic(name, for: .describe, .metadata)
        async let asked = history.json(of: topic)
        let (configuration, figures) = (
            try await ConfigurationPages(client: client).topic(name), await figures(ofTopic: name)
        )
        let samples = await asked
        let mayRead = client.mayTouchData && client.access(.fetch).allows(.read, on: .topic(name))
        let rights = JSONValue.object([
            "produce": .bool(client.may(.write, on: .topic(name))),
            "configure": .bool(client.may(.alterConfigs, on: .topic(name))),
            "add_partitions": .bool(client.may(.alter, on: .topic(name))),
            "delete": .bool(client.mayDelete(topic: name)),
            "delete_records": .bool(client.may(.delete, on: .topic(name))),
            "reassign": .bool(client.may(.alter, on: .cluster)),
        ])
        return await client.worker.run { [client] in
            let partitions = figures.statuses(of: topic).map { status in
                let id = TopicPartition(topic: name, partition: status.partition)
                let leader = figures.partitions[id]?.leader
                return JSONValue.object([
                    "partition": .integer(status.partition), "leader": .optional(status.leader),
                    "replicas": .integers(status.replicas),
                    "in_sync_replicas": .integers(status.inSyncReplicas),
                    "start_offset": .offset(leader?.startOffset),
                    "end_offset": .offset(leader?.endOffset),
                    "size_bytes": .optional(leader?.localBytes),
                ])
            }
            return .object([
                "topic": figures.json(of: figures.row(of: topic), maxGroups: 100),
                "partitions": .array(partitions), "configuration": configuration,
                "may_read": .bool(mayRead), "may": rights, "history": samples,
                "has_table": .bool(TopicTables(client.image).hasOrAwaitsTable(topic)),
                "missing_nodes": .nodes(
                    client.missingNodes(of: [topic], found: figures.partitions)
                ),
            ])
        }
    }

    func tiering(_ page: ConsolePage) async throws(ConsoleError) -> JSONValue {
        try client.require(.describe, on: .cluster, for: .describeCluster)
        // `_schemas` is configured to upload, whether or not there is a store.
        let all = client.sources.hasObjectStore ? await visibleTopics(matching: page) : []
        let topics = await client.worker.run { [sources = client.sources, image = client.image] in
            all.filter { sources.configuration(of: $0, in: image).tiering.mode == .uploading }
        }
        let selected = page.select(topics, sortedBy: \.name)
        let found = await client.statistics.partitions(of: selected.map(\.name))
        return await client.worker.run { [client] in
            let rows = selected.map { topic in
                let leaders = topic.partitionIDs.compactMap { found[$0]?.leader }
                let local = leaders.map(\.localBytes).reduce(0, &+)
                let remote = leaders.map(\.remoteBytes).reduce(0, &+)
                let pending = leaders.map(\.pendingBytes).reduce(0, &+)
                return JSONValue.object([
                    "name": .string(topic.name), "partitions": .integer(topic.partitions.count),
                    "local_bytes": .integer(local), "remote_bytes": .integer(remote),
                    "pending_bytes": .integer(pending),
                ])
            }
            return .object([
                "enabled": .bool(client.sources.hasObjectStore),
                "total": .integer(topics.count), "topics": .array(rows),
                "missing_nodes": .nodes(client.missingNodes(of: selected, found: found)),
            ])
        }
    }
}

/// The figures of all topics at one moment.
private struct TopicFigures: Sendable {
    typealias Reader = (id: String, lag: Int64?)

    struct Row {
        let topic: MetadataImage.Topic
        let bytes: Int64
        let records: (count: Int64, isExact: Bool)
        let rates: TrafficRates?
        /// Furthest behind first.
        let groups: [Reader]
    }

    let partitions: [TopicPartition: PartitionStatistics]
    private let traffic: [CurrentTraffic]
    private let window: CounterRates.Window?
    private let sources: ConsoleSources
    private let view: ClusterView
    private let readings: [PartitionReadings]
    private var readers: [String: [Reader]] = [:]

    init(
        sources: ConsoleSources,
        view: ClusterView,
        readings: [PartitionReadings],
        partitions: [TopicPartition: PartitionStatistics],
        traffic: [CurrentTraffic],
        window: CounterRates.Window?,
        groups: [GroupLag]
    ) {
        (self.sources, self.view, self.readings) = (sources, view, readings)
        (self.partitions, self.traffic, self.window) = (partitions, traffic, window)
        for group in groups {
            for (topic, partitions) in Dictionary(grouping: group.partitions, by: \.id.topic) {
                readers[topic, default: []].append((group.summary.id, partitions.totalRecords))
            }
        }
    }

    func row(of topic: MetadataImage.Topic) -> Row {
        let leaders = topic.partitionIDs.compactMap { partitions[$0]?.leader }
        return Row(
            topic: topic,
            bytes: leaders.reduce(0) { $0 &+ $1.localBytes },
            records: leaders.records,
            rates: window?.rates(of: topic.partitionIDs) ?? traffic.rates(of: topic),
            groups: (readers[topic.name] ?? []).sorted { ($0.lag ?? -1) > ($1.lag ?? -1) }
        )
    }

    func statuses(of topic: MetadataImage.Topic) -> [PartitionStatus] {
        zip(topic.partitionIDs, topic.partitions).compactMap { id, partition in
            view.status(
                of: id,
                readings[Placement.loop(of: partition.groupID, of: readings.count)][id]
            )
        }
    }

    func json(of row: Row, maxGroups: Int) -> JSONValue {
        let statuses = statuses(of: row.topic)
        let configuration = sources.configuration(of: row.topic, in: view.image)
        let groups = row.groups.prefix(maxGroups).map {
            JSONValue.object(["group": .wire($0.id), "lag": .optional($0.lag)])
        }
        return .object([
            "name": .string(row.topic.name), "internal": .bool(row.topic.isInternal),
            "compacted": .bool(configuration.compaction != nil),
            "tiered": .bool(sources.hasObjectStore && configuration.tiering.mode == .uploading),
            "partitions": .integer(row.topic.partitions.count),
            "replication_factor": .integer(statuses.first?.replicas.count ?? 0),
            "leaderless": .integer(statuses.count { !view.canServe($0) }),
            "under_replicated": .integer(statuses.count { !view.missingReplicas($0).isEmpty }),
            "size_bytes": .integer(row.bytes), "records": .integer(row.records.count),
            "records_upper_bound": .bool(!row.records.isExact),
            "one_replica": .bool(view.hasOneReplica(row.topic)),
            "bytes_in_per_second": .rounded(row.rates?.bytesIn),
            "bytes_out_per_second": .rounded(row.rates?.bytesOut),
            "records_in_per_second": .rounded(row.rates?.recordsIn),
            "lag": .optional(row.groups.first?.lag), "group_count": .integer(row.groups.count),
            "groups": .array(groups),
        ])
    }
}

extension MetadataImage.Topic {
    fileprivate var partitionIDs: [TopicPartition] {
        partitions.map { TopicPartition(topic: name, partition: $0.index) }
    }
}
