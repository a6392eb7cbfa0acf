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

/// Splits a produce into calls to the shards of this node and to other leaders, and gathers the
/// results.
///
/// It serves one produce after another; see ``AppendPlanPool``.
final class AppendPlan: WaitingRequest, @unchecked Sendable {
    // Unchecked: confined to its loop.
    private enum Destination: Equatable {
        case loop(Int)
        case node(NodeID)
    }

    /// The batches that go to one destination together.
    private struct Call {
        let destination: Destination
        /// The call to a local shard with its validated batches, until it starts; other nodes
        /// validate batches themselves.
        var local: AppendCall?
        /// The bytes that the call carries to another node.
        var bytes = 0
    }

    /// The properties that all batches of a request share.
    private struct Scope {
        let batches: Int
        let bytes: Int
        /// Whether the request has a transactional id while this node may lag on the feature level.
        let isLevelUnknown: Bool
    }

    private enum Route {
        /// The index in `calls`.
        case call(Int)
        case refused(AppendResult)
    }

    private struct Target {
        let topic: Int
        let partition: Int
        /// The index in `calls`; `nil` for a batch that is refused here.
        var call: Int?
        var result = AppendResult(error: .unknownServerError)
    }

    /// In versions that name topics by id, their names are filled in.
    private(set) var request = ProduceRequest()
    private var version: Int16 = 0
    /// The decision of the ``ProduceGate``.
    private var isAdmitted = true
    let loop: EventLoop
    private let cache: MetadataCache
    private let loopCount: Int
    /// `nil` between produces, like `sender`.
    private var handler: ProduceHandler?
    private var sender: ProduceSender?
    private var targets: [Target] = []
    /// In the order of their first targets.
    private var calls: [Call] = []
    private var finishedCalls: [AppendCall] = []
    /// Kept so that the next response reuses its arrays.
    private var lastResponse = ProduceResponse()
    /// `nil` without a transactional id, and below the feature level that has transactions.
    private var transaction: ProducedTransaction?
    /// The number of calls in flight, plus one while they are being started.
    private var pendingCalls = 0
    /// See ``OpenProduces``.
    private var generation = 0

    init(on loop: EventLoop, cache: MetadataCache) {
        self.loop = loop
        self.cache = cache
        loopCount = cache.shards.count
    }

    /// Hands the batches over, in one call per shard, and responds when all calls have completed.
    ///
    /// Each shard gets them before those of the connection's next request. The sender gets its
    /// response on this plan's loop, possibly at once.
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
        if (-1...1).contains(request.acks) {
            prepare(handler.levels)
            dispatch()
        } else {
            for topic in request.topicData.indices { refuse(topic, with: .invalidRequiredAcks) }
        }
        endCall()
    }

    /// The number of partitions that the plan's arrays have capacity for.
    var capacity: Int { targets.capacity }

    private var proxy: ProduceProxy? {
        guard let proxy = handler?.proxy, case .client = sender else { return nil }
        return proxy
    }

    // MARK: Destinations

    /// Checks every batch; an error in one partition does not affect the others.
    private func prepare(_ levels: FeatureLevels) {
        var (count, bytes) = (0, 0)
        for topic in request.topicData {
            count += topic.partitionData.count
            for index in topic.partitionData.indices {
                bytes += topic.partitionData[index].records?.count ?? 0
            }
        }
        targets.reserveCapacity(count)
        let level = request.transactionalId.map { _ in levels.localStatus(of: .level2) }
        if let id = request.transactionalId, level == .reached {
            transaction = ProducedTransaction(id: id, version: version)
        }
        let scope = Scope(batches: count, bytes: bytes, isLevelUnknown: level == .unknown)
        for topic in request.topicData.indices { prepare(topic, in: scope) }
    }

    private func prepare(_ index: Int, in scope: Scope) {
        let parts = request.topicData[index].partitionData
        guard !parts.isEmpty else { return }
        guard let topic = resolveTopic(index) else {
            let isByID = version >= Self.topicIDVersion
            return refuse(index, with: isByID ? .unknownTopicId : .unknownTopicOrPartition)
        }
        for part in parts.indices {
            let records = parts[part].records?.joined() ?? ByteSlice()
            switch route(records, to: parts[part].index, of: topic, in: scope) {
            case .call(let call): targets.append(Target(topic: index, partition: part, call: call))
            case .refused(let result):
                targets.append(Target(topic: index, partition: part, result: result))
            }
        }
    }

    private func refuse(_ topic: Int, with error: ErrorCode) {
        for part in request.topicData[topic].partitionData.indices {
            targets.append(Target(topic: topic, partition: part, result: .init(error: error)))
        }
    }

    private func route(
        _ records: ByteSlice,
        to index: Int32,
        of topic: MetadataImage.Topic,
        in scope: Scope
    ) -> Route {
        guard topic.partitions.indices.contains(Int(index)) else {
            return .refused(AppendResult(error: .unknownTopicOrPartition))
        }
        guard !topic.isInternal else {
            let message = "'\(topic.name)' is the broker's own topic"
            return .refused(AppendResult(error: .invalidTopicException, message: message))
        }
        if version < Self.zstdVersion, (try? RecordBatch.framed(records))?.compression == .zstd {
            return .refused(AppendResult(error: .unsupportedCompressionType))
        }
        if let proxy, let leader = cache.otherLeader(of: topic.partitions[Int(index)]) {
            return .call(call(to: leader, adding: records.count, upTo: proxy.limits.callBytes / 2))
        }
        let batch: RecordBatch
        do {
            // Copy a small batch, which would otherwise keep the whole request in memory.
            let own = records.count < scope.bytes / 4 ? records.copied() : records
            batch = try RecordBatch.validated(own, allowsTransactional: transaction != nil)
        } catch .transactional where scope.isLevelUnknown {
            let message = "this node has not seen level 2 of \(FeatureLevel.featureName) yet"
            return .refused(AppendResult(error: .notEnoughReplicas, message: message))
        } catch {
            return .refused(AppendResult(error))
        }
        if batch.isTransactional, let refusal = transaction?.refusal(of: batch) {
            return .refused(refusal)
        }
        let groupID = topic.partitions.groupID(at: Int(index))
        let call = call(toLoop: Placement.loop(of: groupID, of: loopCount), in: scope)
        call.items.append(
            AppendItem(
                partition: TopicPartition(topic: topic.name, partition: index),
                groupID: groupID,
                batch: batch,
                firstNewProducerID: topic.firstNewProducerID,
                isAdmitted: isAdmitted,
                transaction: batch.isTransactional ? transaction?.context : nil
            )
        )
        return .call(call.tag)
    }

    private static let zstdVersion: Int16 = 7
    private static let topicIDVersion: Int16 = 13

    private func resolveTopic(_ index: Int) -> MetadataImage.Topic? {
        let isByID = version >= Self.topicIDVersion
        let key: ConnectionCache.TopicKey =
            isByID ? .id(request.topicData[index].topicId) : .name(request.topicData[index].name)
        let topic: MetadataImage.Topic?
        if case .client(_, let response) = sender, let recent = response.pending.cache {
            topic = recent.topic(key, in: cache.published)
        } else {
            topic = key.topic(in: cache.published)
        }
        if isByID { request.topicData[index].name = topic?.name ?? "" }
        return topic
    }

    /// The first batch, without validation, for reading its header.
    private static func firstBatch(of records: ByteRope?) -> RecordBatch? {
        records?.joined().flatMap { try? RecordBatch.framed($0) }
    }

    private func lastCall(to destination: Destination) -> Int? {
        calls.indices.last { calls[$0].destination == destination }
    }

    /// The single call to a shard, whose tag is its index in `calls`.
    private func call(toLoop index: Int, in scope: Scope) -> AppendCall {
        if let position = lastCall(to: .loop(index)), let known = calls[position].local {
            return known
        }
        let local = finishedCalls.popLast() ?? AppendCall(from: loop, to: cache.shards[index])
        (local.shard, local.tag) = (cache.shards[index], calls.count)
        local.items.reserveCapacity((scope.batches + loopCount - 1) / loopCount)
        calls.append(Call(destination: .loop(index), local: local))
        return local
    }

    /// Picks a call to another node; a node may get several calls, and small batches share one.
    private func call(to node: NodeID, adding bytes: Int, upTo limit: Int) -> Int {
        if let last = lastCall(to: .node(node)), bytes == 0 || calls[last].bytes + bytes <= limit {
            calls[last].bytes += bytes
            return last
        }
        calls.append(Call(destination: .node(node), bytes: bytes))
        return calls.count - 1
    }

    private func part(_ index: Int) -> ProduceRequest.PartitionProduceData {
        request.topicData[targets[index].topic].partitionData[targets[index].partition]
    }

    // MARK: Calls

    private func dispatch() {
        let verification = transaction == nil ? nil : sharedVerification()
        for callID in calls.indices {
            pendingCalls += 1
            if case .node(let node) = calls[callID].destination {
                guard let proxy else { preconditionFailure("a batch for node \(node), no proxy") }
                forward(callID, to: node, proxy)
            } else if let local = calls[callID].local.take() {
                local.start(
                    until: request.acks == -1 ? .committed : .written,
                    timeoutMilliseconds: request.effectiveTimeoutMs,
                    sharing: verification
                ) { self.finished($0) }
            }
        }
        calls.removeAll(keepingCapacity: true)
    }

    private func sharedVerification() -> SharedVerification? {
        let shards = calls.count { $0.local != nil }
        return shards > 1 ? SharedVerification(shards: shards) : nil
    }

    private func finished(_ call: AppendCall) {
        finishedCalls.append(call)
        settle(call.tag, call.results)
    }

    private func forward(_ callID: Int, to node: NodeID, _ proxy: ProduceProxy) {
        let passed = forwardedRequest(callID)
        // The version determines how the leader verifies, and which errors the client knows.
        let version =
            transaction == nil
            ? ForwardedProduce.version : min(version, ForwardedProduce.newestVersion)
        let client = sender?.identity.flatMap { cache.published.forwarded($0, by: cache.nodeID) }
        Task.immediate(executorPreference: loop) {
            let outcome = await proxy.forward(passed, version: version, of: client, to: node)
            self.settle(callID, Self.results(outcome, passed))
        }
    }

    /// The part of the request that goes to another node.
    private func forwardedRequest(_ callID: Int) -> ProduceRequest {
        var passed = ProduceRequest()
        passed.transactionalId = transaction?.context.id
        passed.acks = request.acks
        // Cap the timeout, because a response can be lost unnoticed and would be awaited forever.
        passed.timeoutMs = min(request.effectiveTimeoutMs, 60_000)
        var topic: Int?
        for index in targets.indices where targets[index].call == callID {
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
        for index in targets.indices where targets[index].call == callID {
            targets[index].result = transaction?.translated(results[next]) ?? results[next]
            next += 1
        }
        precondition(next == results.count, "\(results.count) results for \(next) batches")
        endCall()
    }

    private func endCall() {
        loop.preconditionInEventLoop()
        precondition(pendingCalls > 0, "a call of a produce ends after all have")
        pendingCalls -= 1
        guard pendingCalls == 0 else { return }
        guard hasResult({ $0 != .none }), case .client(_, let response) = sender else {
            return respond()
        }
        if case .later = response.pending.turn, hasResult({ $0 == .outOfOrderSequenceNumber }) {
            response.pending.turn = .awaited(by: self)
        } else {
            earlierRequestsEnded()
        }
    }

    private func hasResult(_ matches: (ErrorCode) -> Bool) -> Bool {
        targets.indices.contains { matches(targets[$0].result.error) }
    }

    // MARK: Response

    /// Responds to a client after some of its batches have failed.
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

    /// Ends the produce, and returns the plan to the pool.
    private func respond() {
        guard let sender = sender.take(), let handler = handler.take() else {
            preconditionFailure("a produce gets a second response")
        }
        handler.barrier.produces[loop.index].end(generation)
        sender.respond(to: self, in: cache)
        // Do not pool a plan with errors: they may quote a name whose length the client chooses.
        guard request.topicData.count <= AppendPlanPool.maxTopics, !hasResult({ $0 != .none })
        else { return }
        for index in lastResponse.responses.indices { lastResponse.responses[index].name = "" }
        request = ProduceRequest()
        transaction = nil
        targets.removeAll(keepingCapacity: true)
        handler.pools[loop.index].add(self)
    }

    /// A description of the first failure.
    var firstFailure: String? {
        guard let target = targets.first(where: { $0.result.error != .none }) else { return nil }
        let topic = request.topicData[target.topic]
        let partition = topic.partitionData[target.partition].index
        return "a produce with acks=0 to \(topic.name)-\(partition) failed: \(target.result.error)"
    }

    /// Builds the response; `addresses` is `nil` for a forwarding node, which knows its client's
    /// listener itself.
    func response(_ addresses: @autoclosure () -> ClientAddresses?) -> ProduceResponse {
        let count = request.topicData.count
        if lastResponse.responses.count != count {
            lastResponse.responses = Array(repeating: .init(), count: count)
        }
        var (next, recordErrors) = (0, RecordErrors())
        for topic in 0..<count {
            lastResponse.responses[topic].name = request.topicData[topic].name
            lastResponse.responses[topic].topicId = request.topicData[topic].topicId
            var responses: [ProduceResponse.PartitionProduceResponse] = []
            swap(&responses, &lastResponse.responses[topic].partitionResponses)
            responses.removeAll(keepingCapacity: true)
            let parts = request.topicData[topic].partitionData
            responses.reserveCapacity(parts.count)
            for index in parts.indices {
                // Fill it in place, because appending a finished one would copy it.
                responses.append(.init())
                responses[index].index = parts[index].index
                responses[index].describe(targets[next].result, &recordErrors)
                next += 1
            }
            lastResponse.responses[topic].partitionResponses = responses
        }
        precondition(next == targets.count, "\(targets.count) results for \(next) partitions")
        lastResponse.nodeEndpoints = LeaderHints.endpoints(at: addresses(), among: targets.indices)
        {
            targets[$0].result.leader
        }
        return lastResponse
    }
}

extension ProduceResponse.PartitionProduceResponse {
    fileprivate mutating func describe(_ result: AppendResult, _ errors: inout RecordErrors) {
        errorCode = result.error.rawValue
        baseOffset = result.baseOffset.rawValue
        logAppendTimeMs = result.logAppendTime
        logStartOffset = result.logStartOffset.rawValue
        if let message = result.message { errorMessage = message }
        if result.rejectedRecords != nil { recordErrors = errors.take(of: result) }
        if let leader = result.leader, let id = leader.id {
            currentLeader.leaderId = id.rawValue
            currentLeader.leaderEpoch = leader.epoch.rawValue
        }
    }
}

extension AppendPlan {
    /// The results of the forwarded batches, in their order.
    private static func results(
        _ outcome: ProduceProxy.Outcome,
        _ request: ProduceRequest
    ) -> [AppendResult] {
        if case .responded(let response) = outcome, let results = results(response, request) {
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
        _ response: ProduceResponse,
        _ request: ProduceRequest
    ) -> [AppendResult]? {
        var results: [AppendResult] = []
        guard response.responses.count == request.topicData.count else { return nil }
        for (topic, asked) in zip(response.responses, request.topicData) {
            guard topic.name == asked.name,
                topic.partitionResponses.map(\.index) == asked.partitionData.map(\.index)
            else { return nil }
            results += topic.partitionResponses.map(AppendResult.init)
        }
        return results
    }
}

extension AppendResult {
    fileprivate init(_ response: ProduceResponse.PartitionProduceResponse) {
        self.init(
            error: ErrorCode(rawValue: response.errorCode) ?? .requestTimedOut,
            message: response.errorMessage,
            rejectedRecords: RecordErrors.rejectedRecords(in: response)
        )
        baseOffset = Offset(response.baseOffset)
        logAppendTime = response.logAppendTimeMs
        logStartOffset = Offset(response.logStartOffset)
        if response.currentLeader.leaderId >= 0 {
            leader = KnownLeader(
                id: NodeID(response.currentLeader.leaderId),
                epoch: LeaderEpoch(response.currentLeader.leaderEpoch)
            )
        }
    }
}
