import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import NodeClient
import NodeCore
import Platform
import RecordAPIs
import Security
import ShareDelivery

/// The share sessions in which HTTP workers hold jobs of this node's partitions.
///
/// Each response with jobs has its own session, which ends with its last lock.
final class JobSessions: @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    typealias Failure = (receipt: Receipt, error: ProxyError)

    private final class Session {
        let member: KafkaUUID
        let group: String
        let topicID: KafkaUUID
        let owner: Principal
        /// Closing it ends the session, and releases its jobs.
        let connection: any BrokerConnection
        let lockedJobs: Gauge
        /// A session's requests are numbered, and so go one at a time.
        let turns = Turns(1)
        var epoch: Int32 = 1
        var timer: LoopTimer?
        /// When each lock expires at the latest.
        var locks: [Receipt: MonotonicTime] = [:] {
            didSet { lockedJobs.add(locks.count - oldValue.count) }
        }

        init(topicID: KafkaUUID, on connection: any BrokerConnection, for call: ProxyCall) {
            (member, group, owner) = (call.node.randomID(), call.path.group, call.caller.principal)
            (self.topicID, self.connection, lockedJobs) = (
                topicID, connection, call.node.metrics.lockedJobs
            )
        }
    }

    /// Renders only the acquired records of a batch, each with its receipt.
    private struct JobFrame: RecordRenderer.Frame {
        let leader: NodeID
        let member: KafkaUUID
        let lockMilliseconds: Int32
        var acquired: ArraySlice<ShareFetchResponse.AcquiredRecords> = []
        var receipts: [Receipt] = []

        mutating func open(
            _ record: Record,
            of partition: TopicPartition,
            in output: inout [UInt8]
        ) -> Bool {
            let offset = record.offset.rawValue
            acquired = acquired.drop { $0.lastOffset < offset }
            guard let range = acquired.first, range.firstOffset <= offset else { return false }
            let receipt = Receipt(
                leader: leader,
                member: member,
                partition: partition.partition,
                offset: offset
            )
            receipts.append(receipt)
            output += "\(output.isEmpty ? "" : ","){\"receipt\":\"\(receipt.text)\",".utf8
            output +=
                "\"delivery_count\":\(range.deliveryCount),\"lock_ms\":\(lockMilliseconds),".utf8
            return true
        }

        mutating func takeBack() { receipts.removeLast() }
    }

    static let lockEnded = ProxyError(
        .lockEnded,
        "the lock has ended: an earlier request has settled the job, or it is delivered again; settle jobs within lock_ms, or renew them"
    )
    private static let fetchBytes: Int32 = 1 << 20
    private static let responseBytes = 4 * ProxyLimits.responseBytes
    private static let startTimeout = Nanoseconds.seconds(10)

    private var sessions: [KafkaUUID: Session] = [:]

    func closeAll() {
        for member in sessions.keys.sorted(by: { ($0.high, $0.low) < ($1.high, $1.low) }) {
            close(member)
        }
    }

    private func close(_ member: KafkaUUID) {
        guard let session = sessions.removeValue(forKey: member) else { return }
        session.locks = [:]
        session.timer?.cancel()
        session.connection.close()
    }

    /// Ends the session now if it has no lock, and else after its last one.
    private func scheduleEnd(of session: Session, on loop: EventLoop) {
        guard let last = session.locks.values.max() else { return close(session.member) }
        session.timer?.cancel()
        // The margin lets the locks expire first, since only that makes their jobs back off.
        session.timer = loop.schedule(in: max(0, last - loop.clock.monotonic) + .seconds(2)) {
            [weak self, member = session.member] in
            self?.close(member)
        }
    }

    // MARK: Acquiring

    /// Returns the jobs as the items of a JSON list, which may be none.
    func acquire(_ request: JobRequest, for call: ProxyCall) async throws -> String {
        let deadline = call.now + Self.startTimeout
        var hasAskedToStart = false
        while true {
            let (jobs, isStarted) = try await acquireOnce(request, for: call)
            guard !isStarted, jobs.isEmpty, !call.departure.isCancelled else { return jobs }
            // Until the group has started, an empty response would invite records that it then skips.
            guard call.now < deadline else {
                throw ProxyError(
                    .unavailable,
                    "the group has not started in all partitions; see the cluster's health, and retry"
                )
            }
            if !hasAskedToStart { try await start(in: request.topic, for: call) }
            hasAskedToStart = true
            await call.pause(.milliseconds(20))
        }
    }

    private func start(in topic: String, for call: ProxyCall) async throws {
        var request = ShareGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.subscribedTopicNames) = (
            call.path.group, "http", [topic]
        )
        request.unknownTaggedFields = [TaggedField(tag: PrivateTag.startOnly, data: ByteSlice())]
        let response = try await call.client.send(request, to: .group(request.groupId)) {
            [$0.errorCode]
        }
        try ClientError.check(
            response.errorCode,
            "group \(request.groupId)",
            message: response.errorMessage
        )
    }

    private func acquireOnce(
        _ request: JobRequest,
        for call: ProxyCall
    ) async throws -> (jobs: String, isStarted: Bool) {
        let nodeID = call.node.cluster.nodeID
        let topic = try await call.topic(request.topic, for: .read)
        let led = call.node.rotated(topic.allPartitions.filter { call.leader(of: $0) == nodeID })
        guard !led.isEmpty else {
            throw ClientError.refused(.notLeaderOrFollower, "topic \(topic.name)")
        }
        // Kafka's share consumers draw on the same limit.
        let limit = max(1, call.node.maxShareSessions / 2)
        guard sessions.count < limit else {
            throw ProxyError(
                .unavailable,
                "node \(nodeID) has \(limit) responses with unsettled jobs; settle them, take more jobs at a time, or raise group.share.max.share.sessions"
            )
        }
        var request = request
        // A request that waits has a session too, and must leave some to those that find jobs.
        if sessions.count >= limit / 2 { request.wait = 0 }
        // Jobs are rendered whatever the memory, so none is acquired while it is full.
        try call.reserve(16 << 10)
        call.exchange.release(16 << 10)
        let connection = try await call.node.clients.connect(to: nodeID, for: call.caller)
        let session = Session(topicID: topic.id, on: connection, for: call)
        call.loop.preconditionInEventLoop()
        sessions[session.member] = session
        let watch = call.departure.onCancel { [weak self, member = session.member] in
            self?.close(member)
        }
        defer {
            if session.locks.isEmpty { call.departure.forget(watch) }
            scheduleEnd(of: session, on: call.loop)
        }
        let response = try await connection.call(
            Self.fetch(request, from: led, in: session),
            version: 2
        )
        try ClientError.check(
            response.errorCode,
            "group \(session.group)",
            message: response.errorMessage
        )
        let expiry = call.now + .milliseconds(Int64(response.acquisitionLockTimeoutMs))
        let results = response.responses.flatMap(\.partitions)
        let renderer = RecordRenderer(
            request.format,
            maxBytes: Self.responseBytes,
            .locked,
            for: call
        )
        var frame = JobFrame(
            leader: nodeID,
            member: session.member,
            lockMilliseconds: response.acquisitionLockTimeoutMs
        )
        for result in results where !result.acquiredRecords.isEmpty {
            let partition = TopicPartition(topic: topic.name, partition: result.partitionIndex)
            frame.acquired = result.acquiredRecords.sorted { $0.firstOffset < $1.firstOffset }[...]
            _ = try await renderer.append(
                FetchedRecords(result.records, of: partition, in: 0..<Int64.max),
                of: partition,
                in: &frame
            )
        }
        guard connection.isOpen else {
            throw ProxyError(.unavailable, "the request has ended; retry")
        }
        session.locks = Dictionary(frame.receipts.map { ($0, expiry) }) { first, _ in first }
        call.node.metrics.delivered.increment(by: renderer.count)
        let unstarted = ErrorCode.unknownTopicOrPartition.rawValue
        let isStarted = !results.contains { $0.errorCode == unstarted }
        if renderer.count == 0,
            let failed = results.first(where: { $0.errorCode != 0 && $0.errorCode != unstarted })
        {
            throw ClientError.errorCode(
                failed.errorCode,
                "partition \(topic.name)-\(failed.partitionIndex)",
                message: failed.errorMessage
            )
        }
        if renderer.count > 0, !isStarted {
            Task(executorPreference: call.loop) { try? await self.start(in: topic.name, for: call) }
        }
        return (renderer.text, isStarted)
    }

    private static func fetch(
        _ request: JobRequest,
        from partitions: [TopicPartition],
        in session: Session
    ) -> ShareFetchRequest {
        var fetch = ShareFetchRequest(
            group: session.group,
            member: "\(session.member)",
            topicID: session.topicID,
            partitions: partitions.map(\.partition)
        )
        (fetch.maxBytes, fetch.maxWaitMs) = (
            fetchBytes, Int32(request.wait.inMilliseconds.rawValue)
        )
        // Mode 1 acquires no more than that, also within a batch.
        (fetch.maxRecords, fetch.batchSize, fetch.shareAcquireMode) = (
            Int32(request.maxRecords), Int32(request.maxRecords), 1
        )
        return fetch
    }

    // MARK: Settling

    /// Returns once the outcomes are committed, with the receipts for which that has failed.
    func settle(
        _ receipts: [Receipt],
        as outcome: JobOutcome,
        for call: ProxyCall
    ) async -> [Failure] {
        await call.loop.mapInTasks(receipts.grouped(by: \.member)) { receipts in
            guard let session = self.sessions[receipts[0].member], session.group == call.path.group,
                session.owner == call.caller.principal
            else { return receipts.map { ($0, Self.lockEnded) } }
            await session.turns.enter()
            defer { session.turns.leave() }
            return await self.settle(receipts, as: outcome, in: session, for: call)
        }.flatMap(\.self)
    }

    private func settle(
        _ receipts: [Receipt],
        as outcome: JobOutcome,
        in session: Session,
        for call: ProxyCall
    ) async -> [Failure] {
        // The leader refuses all of a partition's jobs for one that is not locked.
        let held = receipts.filter { session.locks[$0] ?? .min > call.now }
        var errors: [Int32: ProxyError?] = [:]
        var expiry: MonotonicTime?
        do throws(ClientError) {
            if !held.isEmpty {
                let request = Self.acknowledgement(of: held, as: outcome, in: session)
                let response = try await call.client.call(
                    request,
                    version: 2,
                    at: call.node.cluster.nodeID
                )
                try ClientError.check(
                    response.errorCode,
                    "group \(session.group)",
                    message: response.errorMessage
                )
                session.epoch += 1
                if outcome == .renew {
                    expiry = call.now + .milliseconds(Int64(response.acquisitionLockTimeoutMs))
                }
                for result in response.responses.flatMap(\.partitions) {
                    let error = ClientError.errorCode(
                        result.errorCode,
                        "partition \(result.partitionIndex)",
                        message: result.errorMessage
                    )
                    errors[result.partitionIndex] =
                        result.errorCode == 0 ? .some(nil) : Self.failure(error)
                }
            }
        } catch {
            for receipt in held { errors[receipt.partition] = Self.failure(error) }
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .httpRefusalIgnored { errors = errors.mapValues { _ in nil } }
        #endif
        call.loop.preconditionInEventLoop()
        let sent = Set(held)
        var (locks, failures) = (session.locks, [Failure]())
        for receipt in receipts {
            if let error = sent.contains(receipt)
                ? errors[receipt.partition] ?? Self.lockEnded : Self.lockEnded
            {
                failures.append((receipt, error))
            } else {
                locks[receipt] = expiry
            }
        }
        guard session.connection.isOpen else { return failures }
        session.locks = locks
        if expiry != nil || locks.isEmpty { scheduleEnd(of: session, on: call.loop) }
        return failures
    }

    private static func failure(_ error: ClientError) -> ProxyError {
        switch error {
        case .errorCode(ErrorCode.invalidRecordState.rawValue, _, ShareError.notAcquired.message):
            lockEnded
        case .errorCode(ErrorCode.invalidRecordState.rawValue, _, let reason):
            ProxyError(.illegalState, "the lock holds, but is not renewed: \(reason ?? "")")
        case _
        where [
            .shareSessionNotFound, .notLeaderOrFollower, .unknownTopicId, .unknownTopicOrPartition,
        ].contains(error.code):
            lockEnded
        default: ProxyError(error)
        }
    }

    private static func acknowledgement(
        of receipts: [Receipt],
        as outcome: JobOutcome,
        in session: Session
    ) -> ShareAcknowledgeRequest {
        let offsets = Dictionary(grouping: receipts, by: \.partition).mapValues {
            $0.map(\.offset).sorted().map { $0...$0 }
        }
        var request = ShareAcknowledgeRequest(
            group: session.group,
            member: "\(session.member)",
            topicID: session.topicID,
            AcknowledgedOffsets(type: outcome.type, offsets: offsets)
        )
        (request.shareSessionEpoch, request.isRenewAck) = (session.epoch, outcome == .renew)
        return request
    }
}
