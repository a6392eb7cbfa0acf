import ClusterMetadata
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator

/// What a link must follow besides records: a new topic and partition, log starts and positions.
final class SourceChanges: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private let plan: LinkPlan
    private let source: LinkSite
    private let link: LinkOperator
    /// The offsets below which records were to be deleted, whether or not they were processed.
    private(set) var blindDeletions: [TopicPartition: Int64] = [:]

    init(_ plan: LinkPlan, at source: LinkSite, for link: LinkOperator) {
        self.plan = plan
        self.source = source
        self.link = link
    }

    private var world: ClusterWorld { source.world }

    /// The partitions that are not compacted; DeleteRecords refuses the others.
    private var deletablePartitions: [TopicPartition] {
        plan.topics.filter { $0.compaction == nil }.flatMap(\.topicPartitions)
    }

    func createTopics() async {
        for topic in plan.topics { await create(topic.name, partitions: topic.partitions) }
        await source.shares?.configure()
        await source.registry?.registerOne(on: world.nodes[0])
    }

    /// The target has the name first.
    func createTakenTopic(on site: LinkSite) async {
        guard plan.hasNameConflict else { return }
        let (admin, client) = (Operator(in: site.world), SimulatedClient("admin", in: site.world))
        if site === source { await client.pause(upTo: .seconds(plan.run.seconds)) }
        while !(await admin.create(LinkPlan.takenTopic, 1, replicas: 3, configs: [])) {
            await client.pause(upTo: .milliseconds(200))
        }
        // Records that the link cannot copy hold the positions back.
        guard site === source, client.generator.chance(1, in: 2) else { return }
        await SiteReader("taker", in: world).write(
            1,
            to: .init(topic: LinkPlan.takenTopic, partition: 0)
        )
    }

    /// Changes the idle share group's configuration, and moves its start forwards and back.
    func changeShareGroupAtTimes() async {
        let (admin, reader) = (Operator(in: world), SiteReader("group-admin", in: world))
        let (client, group) = (reader.client, LinkPlan.idleShareGroup)
        let partition = TopicPartition(topic: SharePlan.queue, partition: 0)
        while world.shares != nil, !world.areProducersEnding {
            let limit = ("share.delivery.count.limit", "\(2 + client.generator.below(8))")
            _ = await admin.configure(.group, group, [limit])
            let end = await reader.end(of: partition) ?? 0
            let start = Int64(client.generator.below(Int(end) + 1))
            let request = AlterShareGroupOffsetsRequest(group: group, starts: [partition: start])
            _ = await reader.requests.send(
                request,
                version: 0,
                to: .groupCoordinator(group),
                attempts: 2
            ) {
                $0.errorCode
            }
            await client.pause(upTo: .seconds(1))
        }
    }

    private func create(_ name: String, partitions: Int32) async {
        let (admin, configs) = (Operator(in: world), plan.configs[name] ?? [])
        while !(await admin.create(name, partitions, replicas: 3, configs: configs)) {
            await world.clients.loops[0].sleep(nanoseconds: .milliseconds(200))
        }
    }

    /// Creates the late topic, writes to it and grows it; some runs then promote it alone.
    func addLateTopic() async {
        let (client, name) = (SimulatedClient("late-admin", in: world), LinkPlan.lateTopic)
        let step = Int64.seconds(plan.run.seconds) / 2
        func startProducer(_ partition: Int32) -> SimulatedProducer {
            source.startProducer(assigned: [TopicPartition(topic: name, partition: partition)])
        }
        await client.pause(upTo: step / 2)
        await create(name, partitions: 1)
        var producers = [startProducer(0)]
        await client.pause(upTo: step)
        let request = CreatePartitionsRequest(topic: name, total: 2, timeoutMs: 3_000)
        while source.image?.topic(name)?.partitions.count != 2 {
            _ = await client.ask(client.controller, request, version: 1)
            await client.pause(upTo: .milliseconds(100))
        }
        producers.append(startProducer(1))
        guard plan.promotesEarly else { return }
        await client.pause(upTo: step / 2)
        world.closedTopics.insert(name)
        while !producers.allSatisfy(\.hasEnded) { await client.pause(upTo: .milliseconds(100)) }
        await link.promote([name], isForced: false)
    }

    /// Deletes up to half of a partition, with whatever a link lacks of it.
    func deleteSomeRecords() async {
        let reader = SiteReader("deleter", in: world)
        guard let partition = deletablePartitions.randomElement(using: &reader.client.generator),
            let end = await reader.end(of: partition)
        else { return }
        blindDeletions[partition] = max(end / 2, blindDeletions[partition] ?? 0)
        _ = await reader.deleteRecords(of: partition, before: end / 2)
    }

    /// Deletes records now and then; only mirrored ones, unless the source may outrun the link.
    func deleteRecordsAtTimes() async {
        let reader = SiteReader("deleter", in: world)
        let limiter = plan.mayOutrun ? reader : SiteReader("deleter", in: link.site.world)
        let inputs = (plan.transactions?.applications ?? []).filter(\.consumes).map(\.input)
        let purged = deletablePartitions.filter(inputs.contains)
        let purgesInput = !purged.isEmpty && reader.client.generator.chance(1, in: 2)
        let partitions = purgesInput ? purged : deletablePartitions
        while !world.areProducersEnding {
            await reader.client.pause(upTo: .milliseconds(400))
            guard purgesInput || reader.client.generator.chance(1, in: 5),
                link.released.isSubset(of: [LinkPlan.lateTopic]),
                let partition = partitions.randomElement(using: &reader.client.generator),
                let end = await limiter.end(of: partition)
            else { continue }
            var offset = Int64(reader.client.generator.below(Int(end) + 1))
            if purgesInput, let processed = await processedEnd(of: partition, by: reader) {
                offset = min(end, processed)
            } else {
                blindDeletions[partition] = max(offset, blindDeletions[partition] ?? 0)
            }
            _ = await reader.deleteRecords(of: partition, before: offset)
        }
    }

    /// What Kafka Streams would delete; `nil` if no application reads the partition.
    private func processedEnd(of partition: TopicPartition, by reader: SiteReader) async -> Int64? {
        var offsets: [Int64] = []
        for (group, application) in zip(
            plan.transactionalGroups,
            plan.transactions?.applications ?? []
        )
        where application.consumes && application.input == partition {
            offsets.append(await reader.positions(of: group)?.first?.offset ?? 0)
        }
        return offsets.min()
    }

    func commitAnyOffsets(of group: String) async {
        let requests = RetryingClient("roamer", requestTimeout: .seconds(2), in: world)
        while !world.areGroupsEnding {
            let end = Int(world.acknowledgedEnds[plan.plainPartitions[0]] ?? 0)
            // The trial group stays behind what its job commits on the mirror.
            let limit = group == LinkPlan.trialGroup ? end / 2 + 1 : 2 * end + 10
            await commit(Int64(requests.client.generator.below(limit)), of: group, via: requests)
            await requests.client.pause(upTo: .milliseconds(600))
        }
    }

    /// Consumes the mirror to its end under the name of a group of the source, once or twice.
    func runTrialJob() async {
        let reader = SiteReader("trial-job", in: link.site.world)
        for _ in 0...reader.client.generator.below(2) where plan.hasTrial {
            await reader.client.pause(upTo: .seconds(plan.run.seconds) / 2)
            guard let end = await reader.end(of: plan.plainPartitions[0]),
                await commit(end, of: LinkPlan.trialGroup, via: reader.requests)
            else { continue }
            CoverageMark.trialCommitted.hit()
        }
    }

    @discardableResult
    private func commit(
        _ offset: Int64,
        of group: String,
        via requests: RetryingClient
    ) async -> Bool {
        let partition = plan.plainPartitions[0]
        let request = OffsetCommitRequest(group: group, [partition: offset])
        let outcome = await requests.send(
            request,
            version: 7,
            to: .groupCoordinator(group),
            attempts: 2
        ) {
            $0.topics.first?.partitions.first?.errorCode
        }
        guard case .done = outcome else { return false }
        return true
    }
}
