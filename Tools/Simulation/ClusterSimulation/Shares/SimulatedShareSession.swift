import Bytes
import ClusterMetadata
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// A worker's share session with one node, which lasts as long as its connection.
///
/// Any error of the session ends it. It writes what it sends and gets into its group's history.
final class SimulatedShareSession: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private typealias Kind = ShareHistory.Acknowledgement.Kind

    /// The acknowledgements of one partition in one request.
    private struct Pending {
        let topicPartition: TopicPartition
        var ranges: [(first: Int64, last: Int64, types: [Int8])] = []
        /// Their indexes in the history.
        var indexes: [Int] = []
    }

    private static let gap: Int8 = 0

    private unowned let worker: ShareWorker
    private let node: SimulatedNode
    private let connection: WireConnection
    private let number: Int
    private let version: Int16
    private var epoch: Int32 = 0
    private var topicIDs: [TopicPartition: KafkaUUID] = [:]
    private var fetched: Set<TopicPartition> = []
    /// By offset, the index of the fetch that delivered each record; `nil` for an acquired gap.
    private var held: [TopicPartition: [Int64: Int?]] = [:]
    /// The index in the history of each idle span that its last fetch has continued.
    private var idleSpans: [TopicPartition: Int] = [:]

    private var group: SimulatedShareGroup { worker.group }
    private var client: SimulatedClient { worker.client }

    init(of worker: ShareWorker, to node: SimulatedNode, _ connection: WireConnection) {
        (self.worker, self.node, self.connection) = (worker, node, connection)
        worker.group.sessions += 1
        number = worker.group.sessions
        version = worker.chance(oneIn: 4) ? 1 : 2
    }

    var isOpen: Bool { !connection.isClosed }
    var holdsRecords: Bool { held.values.contains { !$0.isEmpty } }

    func disconnect() { connection.close() }

    /// Ends the session, with acknowledgements for some of its records.
    func close() async {
        guard epoch > 0 else { return }
        epoch = -1
        await acknowledge(decide(mayRenew: false))
    }

    /// Acknowledges records, by a request of its own or within the fetch that follows.
    func step(wanted: [TopicPartition: KafkaUUID], waitMilliseconds: Int32) async {
        guard !wanted.isEmpty else {
            await close()
            return disconnect()
        }
        topicIDs.merge(wanted) { $1 }
        var pending = decide(mayRenew: version >= 2)
        if !pending.isEmpty, worker.chance(oneIn: 2) {
            await acknowledge(pending)
            pending = []
        }
        if isOpen { await fetch(Set(wanted.keys), pending, waitMilliseconds: waitMilliseconds) }
    }

    // MARK: Acknowledging

    private func decide(mayRenew: Bool) -> [Pending] {
        var all: [Pending] = []
        for (partition, records) in held.sorted(by: { $0.key < $1.key }) {
            var pending = Pending(topicPartition: partition)
            for (offset, fetch) in records.sorted(by: { $0.key < $1.key }) {
                var type = Self.gap
                if let fetch {
                    guard let kind = worker.decide(offset), kind != .renew || mayRenew else {
                        continue
                    }
                    type = kind.rawValue
                    pending.indexes.append(group.history.acknowledgements.count)
                    group.history.acknowledgements.append(
                        .init(kind, offset: offset, fetch: fetch, sentAt: worker.now)
                    )
                }
                if type != Kind.renew.rawValue { held[partition]?.removeValue(forKey: offset) }
                if let last = pending.ranges.last, last.last == offset - 1 {
                    pending.ranges[pending.ranges.count - 1].last = offset
                    pending.ranges[pending.ranges.count - 1].types.append(type)
                } else {
                    pending.ranges.append((offset, offset, [type]))
                }
            }
            // One type stands for its whole range.
            for (index, range) in pending.ranges.enumerated() where Set(range.types).count == 1 {
                pending.ranges[index].types = [range.types[0]]
            }
            if !pending.ranges.isEmpty { all.append(pending) }
        }
        return all
    }

    private static func renews(_ pending: [Pending]) -> Bool {
        pending.contains { $0.ranges.contains { $0.types.contains(Kind.renew.rawValue) } }
    }

    private func byTopic(
        _ partitions: some Sequence<TopicPartition>
    ) -> [(KafkaUUID, [TopicPartition])] {
        Dictionary(grouping: partitions.sorted(), by: \.topic).sorted { $0.key < $1.key }
            .map { (topicIDs[$0.value[0]] ?? .zero, $0.value) }
    }

    private func acknowledge(_ pending: [Pending]) async {
        var request = ShareAcknowledgeRequest()
        (request.groupId, request.memberId) = (group.name, worker.memberID)
        (request.shareSessionEpoch, request.isRenewAck) = (epoch, Self.renews(pending))
        request.topics = byTopic(pending.map(\.topicPartition)).map { id, partitions in
            var topic = ShareAcknowledgeRequest.AcknowledgeTopic()
            topic.topicId = id
            topic.partitions = pending.filter { partitions.contains($0.topicPartition) }.map {
                var partition = ShareAcknowledgeRequest.AcknowledgePartition()
                partition.partitionIndex = $0.topicPartition.partition
                partition.acknowledgementBatches = $0.ranges.map {
                    var batch = ShareAcknowledgeRequest.AcknowledgementBatch()
                    (batch.firstOffset, batch.lastOffset, batch.acknowledgeTypes) = $0
                    return batch
                }
                return partition
            }
            return topic
        }
        guard let response = await ask(request, errorCode: \.errorCode) else { return }
        for entry in pending {
            let reply = response.responses.filter { $0.topicId == topicIDs[entry.topicPartition] }
                .flatMap(\.partitions).first { $0.partitionIndex == entry.topicPartition.partition }
            confirm(entry, errorCode: reply?.errorCode)
        }
    }

    private func confirm(_ pending: Pending, errorCode: Int16?) {
        worker.narrate(
            "acknowledges \(pending.ranges) of \(pending.topicPartition): \(errorCode ?? -1)"
        )
        guard let errorCode else { return report("no result for \(pending.topicPartition)") }
        guard errorCode != ErrorCode.invalidRecordState.rawValue,
            isSuccess(errorCode, pending.topicPartition)
        else { return }
        for index in pending.indexes {
            group.history.acknowledgements[index].confirmedAt = worker.now
        }
    }

    // MARK: Fetching

    private func fetch(
        _ wanted: Set<TopicPartition>,
        _ pending: [Pending],
        waitMilliseconds: Int32
    ) async {
        // A partition that is acknowledged belongs to the session.
        let partitions = wanted.union(pending.map(\.topicPartition))
        var request = makeFetch(of: partitions, pending)
        if !request.isRenewAck {
            (request.maxWaitMs, request.minBytes) = (waitMilliseconds, 1)
            request.maxBytes = [1, 1_000, 1 << 20, 1 << 20][client.generator.below(4)]
            request.maxRecords = [1, 7, 50, 500][client.generator.below(4)]
            request.batchSize = min(request.maxRecords, [2, 500][client.generator.below(2)])
            request.shareAcquireMode = version >= 2 && worker.chance(oneIn: 2) ? 1 : 0
        }
        let (sentAt, terms) = (worker.now, terms(of: partitions))
        // Until its response shows what it has acquired.
        for partition in partitions {
            group.history.lostFetches[partition, default: []].append(sentAt)
        }
        guard let response = await ask(request, errorCode: \.errorCode) else { return }
        fetched = partitions
        let termsNow = self.terms(of: partitions)
        noteIdleness(of: partitions, isEmpty: !request.isRenewAck && Self.isEmpty(response))
        group.noteFaults(of: worker.world)
        for partition in partitions.sorted() {
            if let index = group.history.lostFetches[partition]?.lastIndex(of: sentAt) {
                group.history.lostFetches[partition]?.remove(at: index)
            }
            let reply = response.responses.filter { $0.topicId == topicIDs[partition] }
                .flatMap(\.partitions).first { $0.partitionIndex == partition.partition }
            if let entry = pending.first(where: { $0.topicPartition == partition }) {
                confirm(entry, errorCode: reply?.acknowledgeErrorCode)
            }
            guard let reply, isSuccess(reply.errorCode, partition) else { continue }
            var fetch = ShareHistory.Fetch(
                partition,
                session: number,
                sentAt: sentAt,
                arrivedAt: worker.now
            )
            fetch.term = terms[partition] == termsNow[partition] ? terms[partition] : nil
            fetch.clocks = group.history.clocks
            take(reply, as: fetch)
        }
        let acquired = response.responses.flatMap(\.partitions).flatMap(\.acquiredRecords)
            .reduce(0) { $0 + $1.lastOffset - $1.firstOffset + 1 }
        if acquired > request.maxRecords, request.isRenewAck || request.shareAcquireMode == 1 {
            report("\(acquired) records for a strict limit of \(request.maxRecords)")
        }
    }

    private static func isEmpty(_ response: ShareFetchResponse) -> Bool {
        response.responses.flatMap(\.partitions).allSatisfy {
            $0.errorCode == 0 && $0.acquiredRecords.isEmpty
        }
    }

    private func noteIdleness(of partitions: Set<TopicPartition>, isEmpty: Bool) {
        let continued = idleSpans
        idleSpans = [:]
        for partition in partitions
        where isEmpty && group.isCalm && partition.topic == SharePlan.queue {
            var spans = group.history.idleSpans[partition] ?? []
            let index = continued[partition] ?? spans.count
            if index == spans.count { spans.append(worker.now...worker.now) }
            spans[index] = spans[index].lowerBound...worker.now
            (group.history.idleSpans[partition], idleSpans[partition]) = (spans, index)
        }
    }

    private func makeFetch(
        of partitions: Set<TopicPartition>,
        _ pending: [Pending]
    ) -> ShareFetchRequest {
        var request = ShareFetchRequest()
        (request.groupId, request.memberId) = (group.name, worker.memberID)
        (request.shareSessionEpoch, request.isRenewAck) = (epoch, Self.renews(pending))
        request.maxBytes = 0
        let named = partitions.subtracting(fetched).union(pending.map(\.topicPartition))
        request.topics = byTopic(named).map { id, partitions in
            var topic = ShareFetchRequest.FetchTopic()
            topic.topicId = id
            topic.partitions = partitions.map { topicPartition in
                var partition = ShareFetchRequest.FetchPartition()
                partition.partitionIndex = topicPartition.partition
                let ranges = pending.first { $0.topicPartition == topicPartition }?.ranges ?? []
                partition.acknowledgementBatches = ranges.map {
                    var batch = ShareFetchRequest.AcknowledgementBatch()
                    (batch.firstOffset, batch.lastOffset, batch.acknowledgeTypes) = $0
                    return batch
                }
                return partition
            }
            return topic
        }
        request.forgottenTopicsData = byTopic(fetched.subtracting(partitions)).map {
            id,
            partitions in
            var topic = ShareFetchRequest.ForgottenTopic()
            (topic.topicId, topic.partitions) = (id, partitions.map(\.partition))
            return topic
        }
        return request
    }

    /// The terms in which the node is the newest leader of these partitions.
    ///
    /// A late request of this member could end its session or use its locks, so after one it has none.
    private func terms(of partitions: Set<TopicPartition>) -> [TopicPartition: UInt64] {
        guard !worker.uncertainNodes.contains(node.id) else { return [:] }
        let (world, image) = (worker.world, node.image)
        var terms: [TopicPartition: UInt64] = [:]
        for partition in partitions {
            guard
                let id = image.topic(partition.topic)?.partitions[Int(partition.partition)].groupID
            else {
                continue
            }
            // A sole voter holds no election, so each of its starts counts as a term.
            let isAlone = world.nodes.count == 1
            guard world.isNewestLeader(node, of: id),
                let term = isAlone ? UInt64(node.incarnation) : world.newestTerm(of: id)
            else { continue }
            terms[partition] = term << 32 | world.shareLockDrops[id, default: 0]
        }
        return terms
    }

    private func take(_ response: ShareFetchResponse.PartitionData, as empty: ShareHistory.Fetch) {
        guard !response.acquiredRecords.isEmpty else { return }
        var (fetch, records) = (empty, [Int64: Record]())
        for bytes in ReplicaView.split(response.records.joined() ?? ByteSlice()) {
            guard let batch = try? RecordBatch.framed(bytes), batch.isIntact,
                let decoded = try? batch.records()
            else { return report("a damaged batch of \(fetch.topicPartition)") }
            for record in decoded where !batch.isControl {
                records[record.offset.rawValue] = record
            }
        }
        var next: Int64 = 0
        for range in response.acquiredRecords {
            guard next <= range.firstOffset, range.firstOffset <= range.lastOffset else {
                return report("acquired records out of order: \(response.acquiredRecords)")
            }
            next = range.lastOffset + 1
            for offset in range.firstOffset..<next {
                let index = records[offset].map { _ in group.history.fetches.count }
                held[fetch.topicPartition, default: [:]].updateValue(index, forKey: offset)
                guard let record = records[offset] else { continue }
                fetch.deliveries.append(.init(record, count: Int(range.deliveryCount)))
                if record.headers.contains(where: { $0.key == SharePlan.poisonHeader }) {
                    worker.isPoisoned = true
                }
            }
        }
        let ranges = response.acquiredRecords.lazy.map {
            "\($0.firstOffset)-\($0.lastOffset) (\($0.deliveryCount))"
        }
        worker.narrate(
            "gets \(ranges.joined(separator: ", ")) of \(fetch.topicPartition) from node \(node.id)"
        )
        worker.world.counts.deliveries += fetch.deliveries.count
        group.history.fetches.append(fetch)
    }

    // MARK: Requests

    /// `nil` if the session has ended.
    private func ask<Request: KafkaRequest>(
        _ request: Request,
        errorCode: (Request.Response) -> Int16
    ) async -> Request.Response? {
        let sentAt = worker.now
        let response = await client.ask(
            connection,
            of: node.id,
            request,
            version: version,
            within: ShareWorker.requestTimeout
        )
        if let response, errorCode(response) == 0 {
            group.history.sessionsOpenAt[number] = sentAt
            epoch += 1
            return response
        }
        if let code = response.map(errorCode) {
            worker.narrate("gets error \(code) for its session with node \(node.id)")
            // Only a late request of its own can have ended the session.
            let isSessionError = ErrorCode(rawValue: code)?.isRetriable == true
            if !isSessionError || !worker.uncertainNodes.contains(node.id) {
                report("error \(code) for \(Request.apiKey) in epoch \(epoch)")
            }
        }
        worker.uncertainNodes.insert(node.id)
        for partition in topicIDs.keys { client.forgetLeader(of: partition) }
        disconnect()
        return nil
    }

    private func isSuccess(_ code: Int16, _ partition: TopicPartition) -> Bool {
        guard code != 0 else { return true }
        if ErrorCode(rawValue: code)?.isRetriable != true {
            report("error \(code) for \(partition)")
        }
        client.forgetLeader(of: partition)
        return false
    }

    private func report(_ what: String) {
        worker.world.report(.wrongResponse, "\(client.name) gets \(what) from node \(node.id)")
    }
}
