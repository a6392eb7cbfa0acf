import Bytes
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform

/// Writes numbered records to every topic, idempotently or in transactions.
///
/// After any failure it takes a new producer id or epoch, and repeats nothing.
struct SwarmProducer: SwarmProcess {
    private struct Session {
        let producer: ProducerIdentity
        /// By topic id and partition.
        var sequences: [KafkaUUID: [Int32: Int32]] = [:]
    }

    /// So few that compaction removes most records.
    private static let keys = Array(0..<12)

    private let client: SwarmClient
    private var session: Session?
    private var transactions: TransactionRequests?

    private var site: SwarmSite { client.site }
    private var swarm: Swarm { site.swarm }

    init(_ client: SwarmClient) { self.client = client }

    mutating func step(isStalled: Bool) async {
        guard !isStalled else { return }
        if site.plan.has(.transactions), site.chance(oneIn: 2) { return await transact() }
        if session == nil {
            var request = InitProducerIdRequest()
            request.transactionalId = nil
            guard let response = await client.requests.ask(site.client.anyNode, request, 1),
                response.errorCode == 0
            else { return }
            let producer = ProducerIdentity(id: response.producerId, epoch: response.producerEpoch)
            session = Session(producer: producer)
        }
        guard var current = session else { return }
        let (ids, isDone) = await write(to: site.choose(site.plan.topics), in: &current, as: nil)
        session = isDone ? current : nil
        for id in ids { swarm.ledger.complete(id, as: isDone ? .acknowledged : .sent) }
        if isDone, site.plan.has(.caching) { SwarmFeature.caching.mark.hit() }
    }

    func close() {}

    private mutating func transact() async {
        let name = ExpiryAudit.name(ofDay: site.day)
        let application = TransactionPlan.Application(version: .v2, consumes: false)
        var requests = TransactionRequests(transactionalID: name, application: application)
        if let last = transactions.take(), last.transactionalID == name {
            requests = last
        } else if case .done(let response) = await requests.initialize(via: client.coordinators) {
            requests.producer = .init(id: response.producerId, epoch: response.producerEpoch)
        }
        guard var session = requests.producer.map({ Session(producer: $0) }) else { return }
        var (all, commits) = ([Int](), !site.chance(oneIn: 5))
        for topic in site.plan.topics {
            let (ids, isDone) = await write(to: topic, in: &session, as: name)
            (all, commits) = (all + ids, commits && isDone)
        }
        if !commits { for id in all { swarm.ledger.complete(id, as: .aborted) } }
        let outcome = await requests.end(commits ? .commit : .abort, via: client.coordinators)
        if case .done(let response) = outcome {
            requests.producer = .init(id: response.producerId, epoch: response.producerEpoch)
            transactions = requests
        }
        guard commits else { return }
        for id in all { swarm.ledger.complete(id, as: transactions == nil ? .sent : .acknowledged) }
        guard transactions != nil else { return }
        site.world.counts.transactions += 1
        SwarmFeature.transactions.mark.hit()
    }

    private func write(
        to name: String,
        in session: inout Session,
        as transactionalID: String?
    ) async -> (ids: [Int], isAcknowledged: Bool) {
        guard let topic = await client.topic(where: { $0.name == name }), !topic.leaders.isEmpty
        else { return ([], false) }
        let partition = topic.topicPartition(site.choose(Array(topic.leaders.indices)))
        var builder = RecordBatchBuilder(baseTimestamp: site.client.loop.clock.wallMilliseconds)
        if transactionalID != nil { builder.kind = .transactional }
        (builder.producerID, builder.producerEpoch) = (session.producer.id, session.producer.epoch)
        builder.baseSequence = session.sequences[topic.id]?[partition.partition] ?? 0
        let ids = (0..<site.choose([1, 2, 5])).map { _ in
            append(to: &builder, partition, of: topic.id, isTransactional: transactionalID != nil)
        }
        session.sequences[topic.id, default: [:]][partition.partition, default: 0] +=
            Int32(ids.count)
        var part = ProduceRequest.PartitionProduceData()
        (part.index, part.records) = (partition.partition, ByteRope(builder.finish().bytes))
        var data = ProduceRequest.TopicProduceData()
        (data.topicId, data.partitionData) = (topic.id, [part])
        var request = ProduceRequest()
        (request.acks, request.timeoutMs, request.topicData) = (-1, 2_000, [data])
        request.transactionalId = transactionalID
        let result = await client.askLeader(of: partition, request, version: 13) {
            $0.responses.first?.partitionResponses.first?.errorCode
        }?.responses.first?.partitionResponses.first
        site.world.onNarrate?(
            "records \(ids) go to \(result?.baseOffset ?? -1) of \(partition):"
                + " error \(result?.errorCode ?? -1)"
        )
        guard let result, result.errorCode == 0 else { return (ids, false) }
        for (id, offset) in zip(ids, result.baseOffset...) { swarm.ledger.place(id, at: offset) }
        site.world.counts.acknowledged += 1
        if site.plan.has(.schemas) { SwarmFeature.schemas.mark.hit() }
        return (ids, true)
    }

    private func append(
        to builder: inout RecordBatchBuilder,
        _ partition: TopicPartition,
        of topicID: KafkaUUID,
        isTransactional: Bool
    ) -> Int {
        let entry = SwarmLedger.Entry(
            id: swarm.ledger.nextID,
            partition: partition,
            topicID: topicID,
            key: "k\(site.choose(Self.keys))",
            isTombstone: partition.topic == SwarmPlan.changelog && site.chance(oneIn: 3),
            isTransactional: isTransactional,
            time: site.now
        )
        swarm.ledger.send(entry)
        builder.append(
            key: ByteSlice(Array(entry.key.utf8)),
            value: swarm.value(of: entry),
            headers: [(SwarmClient.idHeader, ByteSlice(Array("\(entry.id)".utf8)))]
        )
        return entry.id
    }
}
