import Bytes
import ClusterMetadata
import Compression
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Partitions
import Platform

/// Splits a produce into calls to the shards of this node and to other leaders, and gathers the results.
///
/// Confined to the loop it was made on. It serves one produce after another; see ``AppendPlanPool``.
final class AppendPlan: WaitingRequest, @unchecked Sendable {
    // Unchecked: confined to its loop.
    private enum Destination: Equatable {
        case loop(Int)
        case node(Int32)
    }

    private struct Target {
        let topic: Int
        let partition: Int
        var result = AppendResult(error: .unknownServerError)
        /// `nil` for a batch that is refused here.
        var destination: Destination?
        /// Checked, for a shard; other nodes check for themselves.
        var item: AppendItem?
        /// The call that carries it, numbered by its first target; `nil` without a destination.
        var callID: Int?
        /// The size of its call to another node, up to and including this target.
        var callBytes = 0
    }

    /// In versions that name topics by id, their names are filled in.
    private(set) var request = ProduceRequest()
    private var version: Int16 = 0
    /// What the ``ProduceGate`` decided.
    private var isAdmitted = true
    private let loop: EventLoop
    private let cache: MetadataCache
    /// `nil` between produces, like `sender`.
    private var handler: ProduceHandler?
    private var sender: ProduceSender?
    private var targets: [Target] = []
    private var finishedCalls: [AppendCall] = []
    /// Kept for its arrays.
    private var lastResponse = ProduceResponse()
    /// `nil` without a transactional id, and below the feature level that has transactions.
    private var transaction: ProducedTransaction?
    /// The calls in flight, and one while they are started.
    private var pendingCalls = 0
    /// See ``OpenProduces``.
    private var generation = 0

    init(on loop: EventLoop, cache: MetadataCache) {
        self.loop = loop
        self.cache = cache
    }

    /// Hands the batches over, in one call a shard, and responds when all have answered.
    ///
    /// Each shard gets them before those of the connection's next request. The sender gets its
    /// response on this plan's loop, maybe at once.
    func start(
        _ request: ProduceRequest,
        version: Int16,
        isAdmitted: Bool,
        of handler: ProduceHandler,
        from sender: ProduceSender
    ) {
        precondition(self.handler == nil, "a plan is started while it is in progress")
        self.request = request
        self.version = version
        self.isAdmitted = isAdmitted
        self.handler = handler
        self.sender = sender
        generation = handler.barrier.produces[loop.index].begin()
        pendingCalls = 1
        for topic in request.topicData.indices {
            for partition in request.topicData[topic].partitionData.indices {
                targets.append(Target(topic: topic, partition: partition))
            }
        }
        if (-1...1).contains(request.acks) {
            prepare(handler.levels)
            assignCalls()
            dispatch()
        } else {
            for index in targets.indices {
                targets[index].result = AppendResult(error: .invalidRequiredAcks)
            }
        }
        endCall()
    }

    private var proxy: ProduceProxy? {
        guard let proxy = handler?.proxy, case .client = sender else { return nil }
        return proxy
    }

    // MARK: Destinations

    /// Checks every batch; what is wrong with one partition does not stop the others.
    private func prepare(_ levels: FeatureLevels) {
        let bytes = targets.indices.reduce(0) { $0 + (part($1).records?.count ?? 0) }
        let level = request.transactionalId.map { _ in levels.localStatus(of: .level2) }
        if let id = request.transactionalId, level == .reached {
            transaction = ProducedTransaction(id: id, version: version)
        }
        var known: MetadataImage.Topic?
        for index in targets.indices {
            if targets[index].partition == 0 { known = resolveTopic(targets[index].topic) }
            let part = part(index)
            guard let topic = known, topic.partitions.indices.contains(Int(part.index)) else {
                let isUnknownID = known == nil && version >= Self.topicIDVersion
                targets[index].result = AppendResult(
                    error: isUnknownID ? .unknownTopicId : .unknownTopicOrPartition
                )
                continue
            }
            guard !topic.isInternal else {
                targets[index].result = AppendResult(
                    error: .invalidTopicException,
                    message: "'\(topic.name)' is the broker's own topic"
                )
                continue
            }
            if version < Self.zstdVersion, Self.firstBatch(of: part.records)?.compression == .zstd {
                targets[index].result = AppendResult(error: .unsupportedCompressionType)
                continue
            }
            if proxy != nil, let leader = cache.otherLeader(of: topic.partitions[Int(part.index)]) {
                targets[index].destination = .node(leader)
                continue
            }
            do {
                var records = part.records?.joined() ?? ByteSlice()
                // As long as it is in memory it keeps the whole request there.
                if records.count < bytes / 4 { records = records.copied() }
                let batch = try RecordBatch.validated(
                    records,
                    allowsTransactional: transaction != nil
                )
                if batch.isTransactional, let refusal = transaction?.refusal(of: batch) {
                    targets[index].result = refusal
                    continue
                }
                let groupID = topic.partitions[Int(part.index)].groupID
                targets[index].item = AppendItem(
                    partition: TopicPartition(topic: topic.name, partition: part.index),
                    groupID: groupID,
                    batch: batch,
                    firstNewProducerID: topic.firstNewProducerID,
                    isAdmitted: isAdmitted,
                    transaction: batch.isTransactional ? transaction?.context : nil
                )
                targets[index].destination = .loop(
                    Placement.loop(of: groupID, of: cache.shards.count)
                )
            } catch .transactional where level == .unknown {
                targets[index].result = AppendResult(
                    error: .notEnoughReplicas,
                    message: "this node has not seen level 2 of \(FeatureLevel.featureName) yet"
                )
            } catch {
                targets[index].result = AppendResult(error)
            }
        }
    }

    private static let zstdVersion: Int16 = 7
    private static let topicIDVersion: Int16 = 13

    private func resolveTopic(_ index: Int) -> MetadataImage.Topic? {
        let isByID = version >= Self.topicIDVersion
        let key: ConnectionCache.TopicKey =
            isByID ? .id(request.topicData[index].topicId) : .name(request.topicData[index].name)
        let topic: MetadataImage.Topic?
        if case .client(_, let answer) = sender, let recent = answer.pending.cache {
            topic = recent.topic(key, in: cache.published)
        } else {
            topic = key.topic(in: cache.published)
        }
        if isByID { request.topicData[index].name = topic?.name ?? "" }
        return topic
    }

    /// Unchecked, for a look at its header.
    private static func firstBatch(of records: ByteRope?) -> RecordBatch? {
        records?.joined().flatMap { try? RecordBatch.framed($0) }
    }

    /// One call per shard, and one or several per other node: small batches share a call.
    private func assignCalls() {
        let longest = (proxy?.limits.callBytes ?? 0) / 2
        for index in targets.indices {
            guard let destination = targets[index].destination else { continue }
            let bytes = if case .node = destination { part(index).records?.count ?? 0 } else { 0 }
            let last = (0..<index).last { targets[$0].destination == destination }
            var (callID, callBytes) = (Optional(index), bytes)
            if let last, bytes == 0 || targets[last].callBytes + bytes <= longest {
                (callID, callBytes) = (targets[last].callID, targets[last].callBytes + bytes)
            }
            targets[index].callID = callID
            targets[index].callBytes = callBytes
        }
    }

    private func part(_ index: Int) -> ProduceRequest.PartitionProduceData {
        request.topicData[targets[index].topic].partitionData[targets[index].partition]
    }

    // MARK: Calls

    private func dispatch() {
        let verification = transaction == nil ? nil : sharedVerification()
        for callID in targets.indices where targets[callID].callID == callID {
            pendingCalls += 1
            let destination = targets[callID].destination
            switch destination {
            case .loop(let index): append(callID, to: cache.shards[index], sharing: verification)
            case .node(let node):
                guard let proxy else { preconditionFailure("a batch for node \(node), no proxy") }
                forward(callID, to: node, proxy)
            case nil: preconditionFailure("a call without a destination")
            }
        }
    }

    private func sharedVerification() -> SharedVerification? {
        let shards = targets.indices.count { targets[$0].callID == $0 && targets[$0].item != nil }
        return shards > 1 ? SharedVerification(shards: shards) : nil
    }

    private func append(
        _ callID: Int,
        to shard: PartitionShard,
        sharing verification: SharedVerification?
    ) {
        let call = finishedCalls.popLast() ?? AppendCall(from: loop, to: shard)
        call.shard = shard
        call.tag = callID
        for index in callID..<targets.count where targets[index].callID == callID {
            if let item = targets[index].item.take() { call.items.append(item) }
        }
        call.start(
            until: request.acks == -1 ? .committed : .written,
            timeoutMilliseconds: request.effectiveTimeoutMs,
            sharing: verification
        ) { self.finished($0) }
    }

    private func finished(_ call: AppendCall) {
        finishedCalls.append(call)
        settle(call.tag, call.results)
    }

    private func forward(_ callID: Int, to node: Int32, _ proxy: ProduceProxy) {
        let passed = forwardedRequest(callID)
        // The version tells the leader how to verify, and which errors the client knows.
        let version =
            transaction == nil
            ? ForwardedProduce.version : min(version, ForwardedProduce.newestVersion)
        let client = sender?.identity.flatMap { cache.published.forwarded($0, by: cache.nodeID) }
        Task.immediate(executorPreference: loop) {
            let outcome = await proxy.pass(passed, version: version, of: client, to: node)
            self.settle(callID, Self.results(outcome, passed))
        }
    }

    /// The part of the request that goes to another node.
    private func forwardedRequest(_ callID: Int) -> ProduceRequest {
        var passed = ProduceRequest()
        passed.transactionalId = transaction?.context.id
        passed.acks = request.acks
        // An answer may be lost without anybody noticing, and would be waited for.
        passed.timeoutMs = min(request.effectiveTimeoutMs, 60_000)
        var topic: Int?
        for index in callID..<targets.count where targets[index].callID == callID {
            if targets[index].topic != topic {
                topic = targets[index].topic
                var data = ProduceRequest.TopicProduceData()
                data.name = request.topicData[targets[index].topic].name
                passed.topicData.append(data)
            }
            passed.topicData[passed.topicData.count - 1].partitionData.append(part(index))
        }
        return passed
    }

    private func settle(_ callID: Int, _ results: [AppendResult]) {
        var next = 0
        for index in callID..<targets.count where targets[index].callID == callID {
            targets[index].result = results[next]
            if let transaction { targets[index].result = transaction.translated(results[next]) }
            next += 1
        }
        precondition(next == results.count, "\(results.count) results for \(next) batches")
        endCall()
    }

    private func endCall() {
        pendingCalls -= 1
        guard pendingCalls == 0 else { return }
        guard hasResult({ $0 != .none }), case .client(_, let answer) = sender else {
            return respond()
        }
        if case .later = answer.pending.turn, hasResult({ $0 == .outOfOrderSequenceNumber }) {
            answer.pending.turn = .awaited(by: self)
        } else {
            earlierRequestsEnded()
        }
    }

    private func hasResult(_ matches: (ErrorCode) -> Bool) -> Bool {
        targets.indices.contains { matches(targets[$0].result.error) }
    }

    // MARK: Response

    /// Responds to a client of whose batches some have failed.
    func earlierRequestsEnded() {
        if case .client(let client, _) = sender {
            let refused = client.state(RefusedBatches.self)
            for index in targets.indices where targets[index].result.error != .none {
                let (part, result) = (part(index), targets[index].result)
                guard let batch = Self.firstBatch(of: part.records) else { continue }
                targets[index].result = refused.review(
                    result,
                    of: batch,
                    to: request.topicData[targets[index].topic],
                    partition: part.index
                )
            }
        }
        respond()
    }

    /// Ends the produce, and leaves the plan to a later one.
    private func respond() {
        guard let sender = sender.take(), let handler = handler.take() else {
            preconditionFailure("a produce is answered twice")
        }
        handler.barrier.produces[loop.index].end(generation)
        sender.respond(to: self, in: cache)
        // The client chooses the length of a name, and errors may quote it.
        guard max(targets.count, request.topicData.count) <= AppendPlanPool.maxPartitions,
            !hasResult({ $0 != .none })
        else { return }
        for index in lastResponse.responses.indices { lastResponse.responses[index].name = "" }
        request = ProduceRequest()
        transaction = nil
        targets.removeAll(keepingCapacity: true)
        handler.pools[loop.index].add(self)
    }

    /// What went wrong first, in words.
    var firstFailure: String? {
        guard let target = targets.first(where: { $0.result.error != .none }) else { return nil }
        let topic = request.topicData[target.topic]
        let partition = topic.partitionData[target.partition].index
        return "a produce with acks=0 to \(topic.name)-\(partition) failed: \(target.result.error)"
    }

    /// Without `addresses` for a node that forwarded it: that one knows its client's listener.
    func response(_ addresses: @autoclosure () -> ClientAddresses?) -> ProduceResponse {
        let count = request.topicData.count
        if lastResponse.responses.count != count {
            lastResponse.responses = Array(repeating: .init(), count: count)
        }
        for topic in 0..<count {
            lastResponse.responses[topic].name = request.topicData[topic].name
            lastResponse.responses[topic].topicId = request.topicData[topic].topicId
            lastResponse.responses[topic].partitionResponses.removeAll(keepingCapacity: true)
        }
        var recordErrors = RecordErrors()
        for index in targets.indices {
            let answer = partitionResponse(part(index).index, targets[index].result, &recordErrors)
            lastResponse.responses[targets[index].topic].partitionResponses.append(answer)
        }
        lastResponse.nodeEndpoints = LeaderHints.endpoints(at: addresses(), among: targets) {
            $0.result.leader
        }
        return lastResponse
    }

    private func partitionResponse(
        _ index: Int32,
        _ result: AppendResult,
        _ recordErrors: inout RecordErrors
    ) -> ProduceResponse.PartitionProduceResponse {
        var answer = ProduceResponse.PartitionProduceResponse()
        answer.index = index
        answer.errorCode = result.error.rawValue
        answer.baseOffset = result.baseOffset
        answer.logAppendTimeMs = result.logAppendTime
        answer.logStartOffset = result.logStartOffset
        answer.errorMessage = result.message
        if result.rejectedRecords != nil { answer.recordErrors = recordErrors.take(of: result) }
        if let leader = result.leader, let id = leader.id {
            answer.currentLeader.leaderId = id
            answer.currentLeader.leaderEpoch = leader.epoch
        }
        return answer
    }
}

extension AppendPlan {
    /// What became of what was passed on, in its order.
    private static func results(
        _ outcome: ProduceProxy.Outcome,
        _ request: ProduceRequest
    ) -> [AppendResult] {
        if case .answered(let answer) = outcome, let results = results(answer, request) {
            return results
        }
        var result = AppendResult(
            error: .requestTimedOut,
            message: "the leader's response does not match the request"
        )
        if case .failed(let code, let message) = outcome {
            result = AppendResult(error: code, message: message)
        }
        let count = request.topicData.reduce(0) { $0 + $1.partitionData.count }
        return Array(repeating: result, count: count)
    }

    /// The leader's results; `nil` if they do not match the request.
    private static func results(
        _ answer: ProduceResponse,
        _ request: ProduceRequest
    ) -> [AppendResult]? {
        var results: [AppendResult] = []
        guard answer.responses.count == request.topicData.count else { return nil }
        for (topic, asked) in zip(answer.responses, request.topicData) {
            guard topic.name == asked.name,
                topic.partitionResponses.map(\.index) == asked.partitionData.map(\.index)
            else { return nil }
            results += topic.partitionResponses.map(AppendResult.init)
        }
        return results
    }
}

extension AppendResult {
    fileprivate init(_ answer: ProduceResponse.PartitionProduceResponse) {
        self.init(
            error: ErrorCode(rawValue: answer.errorCode) ?? .requestTimedOut,
            message: answer.errorMessage
        )
        baseOffset = answer.baseOffset
        logAppendTime = answer.logAppendTimeMs
        logStartOffset = answer.logStartOffset
        rejectedRecords = RecordErrors.rejectedRecords(in: answer)
        if answer.currentLeader.leaderId >= 0 {
            leader = KnownLeader(
                id: answer.currentLeader.leaderId,
                epoch: answer.currentLeader.leaderEpoch
            )
        }
    }
}
