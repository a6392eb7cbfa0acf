import Bytes
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform

/// The queue's worker: it rejects some jobs, which then have to become dead letters.
struct SwarmWorker: SwarmProcess {
    private enum Acknowledgement: Int8 {
        case gap = 0, accept = 1, reject = 3
    }

    private static let group = SwarmPlan.shareGroup

    private let client: SwarmClient
    private let memberID: String
    private var epoch: Int32 = 0
    private var assigned: [TopicPartition: KafkaUUID] = [:]

    private var site: SwarmSite { client.site }

    init(_ client: SwarmClient) { (self.client, memberID) = (client, "worker-\(client.site.now)") }

    static func rejects(_ id: Int) -> Bool { id % 13 == 0 }

    mutating func step(isStalled: Bool) async {
        if let response = await heartbeat(epoch: epoch), response.errorCode == 0 {
            epoch = response.memberEpoch
            if let entries = response.assignment?.topicPartitions {
                assigned = await client.resolve(entries.map { ($0.topicId, $0.partitions) })
            }
        } else {
            epoch = 0
        }
        for (partition, id) in assigned.sorted(by: { $0.key < $1.key }) where !isStalled {
            await work(on: partition, of: id)
        }
    }

    func close() async { _ = await heartbeat(epoch: -1) }

    private func heartbeat(epoch: Int32) async -> ShareGroupHeartbeatResponse? {
        var request = ShareGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (Self.group, memberID, epoch)
        request.subscribedTopicNames = site.plan.topics
        return await client.askCoordinator(of: Self.group, request, version: 1) { $0.errorCode }
    }

    /// Opens a share session with a fetch, and closes it with the acknowledgements.
    private func work(on partition: TopicPartition, of topicID: KafkaUUID) async {
        var wanted = ShareFetchRequest.FetchPartition()
        wanted.partitionIndex = partition.partition
        var topic = ShareFetchRequest.FetchTopic()
        (topic.topicId, topic.partitions) = (topicID, [wanted])
        var fetch = ShareFetchRequest()
        (fetch.groupId, fetch.memberId, fetch.topics) = (Self.group, memberID, [topic])
        (fetch.maxWaitMs, fetch.minBytes, fetch.maxRecords, fetch.batchSize) = (50, 1, 500, 500)
        let reply = await client.askLeader(of: partition, fetch, version: 1) {
            $0.responses.first?.partitions.first?.errorCode ?? $0.errorCode
        }?.responses.first?.partitions.first
        guard let reply, !reply.acquiredRecords.isEmpty else { return }
        let records = client.decode(reply.records.joined()).filter { !$0.batch.isControl }
        var done = ShareAcknowledgeRequest.AcknowledgePartition()
        done.partitionIndex = partition.partition
        done.acknowledgementBatches = reply.acquiredRecords.map {
            site.world.onNarrate?(
                "the worker gets \($0.firstOffset)-\($0.lastOffset) of \(partition)"
            )
            return process($0.firstOffset...$0.lastOffset, of: records.flatMap(\.records))
        }
        var settled = ShareAcknowledgeRequest.AcknowledgeTopic()
        (settled.topicId, settled.partitions) = (topicID, [done])
        var request = ShareAcknowledgeRequest()
        (request.groupId, request.memberId) = (Self.group, memberID)
        (request.shareSessionEpoch, request.topics) = (-1, [settled])
        _ = await client.askLeader(of: partition, request, version: 1) { $0.errorCode }
    }

    private func process(
        _ offsets: ClosedRange<Int64>,
        of records: [Record]
    ) -> ShareAcknowledgeRequest.AcknowledgementBatch {
        var types = [Acknowledgement](repeating: .gap, count: offsets.count)
        for record in records where offsets.contains(record.offset.rawValue) {
            guard let id = client.id(of: record) else { continue }
            let type: Acknowledgement = Self.rejects(id) ? .reject : .accept
            types[Int(record.offset.rawValue - offsets.lowerBound)] = type
            if type == .accept { site.swarm.ledger.deliver(id, to: Self.group) }
            site.world.counts.deliveries += 1
            SwarmFeature.queue.mark.hit()
        }
        var batch = ShareAcknowledgeRequest.AcknowledgementBatch()
        (batch.firstOffset, batch.lastOffset) = (offsets.lowerBound, offsets.upperBound)
        batch.acknowledgeTypes = types.map(\.rawValue)
        return batch
    }
}
