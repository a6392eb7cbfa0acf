import Bytes
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform

/// The queue's worker: it rejects some jobs, which then have to become dead letters, and releases others.
///
/// While it is stalled it keeps the jobs in hand and renews their locks. It settles them afterwards,
/// whatever has happened to their records meanwhile.
struct SwarmWorker: SwarmProcess {
    private enum Acknowledgement: Int8 {
        case gap = 0, accept, release, reject, renew
    }

    /// The jobs of one fetch, and its open share session.
    private struct HeldJobs {
        let partition: TopicPartition
        let topicID: KafkaUUID
        let ranges: [ClosedRange<Int64>]
        /// By offset; an offset without a record is a gap.
        let ids: [Int64: Int]
        var sessionEpoch: Int32 = 1
    }

    private static let group = SwarmPlan.shareGroup

    private let client: SwarmClient
    private let memberID: String
    private var epoch: Int32 = 0
    private var assigned: [TopicPartition: KafkaUUID] = [:]
    private var held: HeldJobs?
    /// Otherwise a stall leaves all jobs in the queue.
    private let stallsWithJobs: Bool

    private var site: SwarmSite { client.site }

    init(_ client: SwarmClient) {
        (self.client, memberID) = (client, "worker-\(client.site.now)")
        stallsWithJobs = !client.site.chance(oneIn: 4)
    }

    mutating func step(isStalled: Bool) async {
        if let response = await heartbeat(epoch: epoch), response.errorCode == 0 {
            epoch = response.memberEpoch
            if let entries = response.assignment?.topicPartitions {
                assigned = await client.resolve(entries.map { ($0.topicId, $0.partitions) })
            }
        } else {
            epoch = 0
        }
        let partitions = assigned.sorted { $0.key < $1.key }
        guard !isStalled else { return await hold(from: partitions) }
        // What stalled it often fails all jobs in hand.
        if let jobs = held.take() { await settle(jobs, failingAll: !site.chance(oneIn: 4)) }
        for (partition, id) in partitions {
            if let jobs = await acquire(partition, of: id) { await settle(jobs, failingAll: false) }
        }
    }

    /// Closing the connection releases the jobs in hand.
    func close() async { _ = await heartbeat(epoch: -1) }

    private func heartbeat(epoch: Int32) async -> ShareGroupHeartbeatResponse? {
        var request = ShareGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (Self.group, memberID, epoch)
        request.subscribedTopicNames = site.plan.topics
        return await client.askCoordinator(of: Self.group, request, version: 1) { $0.errorCode }
    }

    private mutating func hold(from partitions: [(key: TopicPartition, value: KafkaUUID)]) async {
        guard stallsWithJobs, !partitions.isEmpty else { return }
        if let jobs = held {
            let code = await acknowledge(jobs, epoch: jobs.sessionEpoch) { _ in .renew }
            if code == 0 { held?.sessionEpoch += 1 } else { held = nil }
        } else {
            let (partition, id) = site.choose(partitions)
            held = await acquire(partition, of: id)
        }
    }

    /// Opens a share session with a fetch.
    private func acquire(_ partition: TopicPartition, of topicID: KafkaUUID) async -> HeldJobs? {
        var wanted = ShareFetchRequest.FetchPartition()
        wanted.partitionIndex = partition.partition
        var topic = ShareFetchRequest.FetchTopic()
        (topic.topicId, topic.partitions) = (topicID, [wanted])
        var fetch = ShareFetchRequest()
        (fetch.groupId, fetch.memberId, fetch.topics) = (Self.group, memberID, [topic])
        (fetch.maxWaitMs, fetch.minBytes, fetch.maxRecords, fetch.batchSize) = (50, 1, 500, 500)
        let askedAt = site.now
        let reply = await client.askLeader(of: partition, fetch, version: 2) {
            $0.responses.first?.partitions.first?.errorCode ?? $0.errorCode
        }?.responses.first?.partitions.first
        guard let reply, !reply.acquiredRecords.isEmpty else { return nil }
        let ranges = reply.acquiredRecords.map { $0.firstOffset...$0.lastOffset }
        site.world.onNarrate?("the worker gets \(ranges) of \(partition)")
        var ids: [Int64: Int] = [:]
        for (batch, records) in client.decode(reply.records.joined()) where !batch.isControl {
            for record in records where ranges.contains(where: { $0 ~= record.offset.rawValue }) {
                ids[record.offset.rawValue] = client.id(ofJob: record)
            }
        }
        for (offset, id) in ids.sorted(by: { $0.key < $1.key }) {
            site.checkNotAccepted(.init(id: id, offset: offset), askedAt: askedAt, by: memberID)
        }
        return HeldJobs(partition: partition, topicID: topicID, ranges: ranges, ids: ids)
    }

    /// Closes the session with the acknowledgements.
    private func settle(_ jobs: HeldJobs, failingAll: Bool) async {
        if failingAll {
            site.world.narrate("the worker rejects \(jobs.ranges) of \(jobs.partition)")
            CoverageMark.heldJobsRejected.hit()
        }
        _ = await acknowledge(jobs, epoch: -1) { id in
            site.world.counts.deliveries += 1
            SwarmFeature.queue.mark.hit()
            if failingAll || id % 13 == 0 { return .reject }
            if site.chance(oneIn: 20) { return .release }
            site.swarm.ledger.deliver(id, to: Self.group)
            return .accept
        }
    }

    /// Returns the error code; `nil` without a response.
    private func acknowledge(
        _ jobs: HeldJobs,
        epoch: Int32,
        as type: (_ id: Int) -> Acknowledgement
    ) async -> Int16? {
        let renews = epoch > 0
        var part = ShareAcknowledgeRequest.AcknowledgePartition()
        part.partitionIndex = jobs.partition.partition
        part.acknowledgementBatches = jobs.ranges.map { offsets in
            var batch = ShareAcknowledgeRequest.AcknowledgementBatch()
            (batch.firstOffset, batch.lastOffset) = (offsets.lowerBound, offsets.upperBound)
            batch.acknowledgeTypes = offsets.map {
                (jobs.ids[$0].map(type) ?? (renews ? .renew : .gap)).rawValue
            }
            return batch
        }
        var topic = ShareAcknowledgeRequest.AcknowledgeTopic()
        (topic.topicId, topic.partitions) = (jobs.topicID, [part])
        var request = ShareAcknowledgeRequest()
        (request.groupId, request.memberId, request.topics) = (Self.group, memberID, [topic])
        (request.shareSessionEpoch, request.isRenewAck) = (epoch, renews)
        let response = await client.askLeader(of: jobs.partition, request, version: 2) {
            $0.errorCode
        }
        return response.map { $0.responses.first?.partitions.first?.errorCode ?? $0.errorCode }
    }
}
