import Admin
import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaProtocol
import NodeClient
import NodeCore
import Platform
import RecordMessages
import Security

/// Hands out and settles the jobs of a share group, on any node.
///
/// The locks are in the ``JobSessions`` of the partitions' leaders. A worker is no member of the
/// group, so it sees all partitions, and takes none from the members.
final class QueueRoutes: @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    private struct Key: Hashable {
        let user: Principal
        let group: String
        let topic: String
    }

    /// Longer than a leader waits for a commit, or for a group to start.
    private static let leaderTimeout = Nanoseconds.seconds(20)
    private static let maxReceipts = 2_000
    private static let noJobs = AdminResponse(
        status: 200,
        contentType: "application/json",
        body: "{\"records\":[]}"
    )

    let sessions = JobSessions()
    /// Of the requests that wait for the same jobs, only the first asks the leaders.
    private var waiting: [Key: Turns] = [:]

    // MARK: Receiving

    func receive(_ call: ProxyCall) async throws -> AdminResponse {
        var request = try await call.body(JobRequest.init)
        try call.require(.read, on: .group(call.path.group), for: .shareFetch)
        let topic = try await call.topic(request.topic, for: .read)
        guard !topic.isInternal else {
            throw ProxyError(.badBody, "an internal topic is no queue; name another topic")
        }
        try Self.requireOwnState(of: topic, call)
        if request.format.schemaType != nil { _ = try call.registry }
        guard call.origin == .port else {
            return try await jobs(request, at: call.node.cluster.nodeID, call)
        }
        let deadline = call.now + request.wait
        request.wait = 0
        var response = await askEachLeader(request, until: deadline, call)
        guard Self.goesOn(after: response), call.now < deadline else { return response }

        let key = Key(user: call.caller.principal, group: call.path.group, topic: topic.name)
        let (queue, over) = (waiting[key] ?? Turns(1), Cancellation())
        call.loop.preconditionInEventLoop()
        waiting[key] = queue
        let timer = call.loop.schedule(in: deadline - call.now) { over.cancel() }
        call.departure.onCancel { over.cancel() }
        defer { timer.cancel() }
        guard await queue.enter(unless: over) else { return response }
        defer {
            queue.leave()
            if queue.isIdle { waiting[key] = nil }
        }
        while Self.goesOn(after: response), call.now < deadline, !over.isCancelled {
            // With many waiting requests each asks less often, so that their work has a bound.
            request.wait = .milliseconds(Int64(max(100, waiting.count)))
            let began = call.now
            response = await askEachLeader(request, until: deadline, call)
            // A leader responds early if it fails, is short of sessions, or enforces a quota.
            let rest = min(began + request.wait, deadline) - call.now
            if Self.goesOn(after: response), rest > 0 { await call.pause(rest) }
        }
        return response
    }

    /// A link sees no member in such a worker, and would replace what it has settled.
    private static func requireOwnState(of topic: MetadataImage.Topic, _ call: ProxyCall) throws {
        let links = call.node.cluster.image.links
        guard links.configuration(of: topic.id).isUnpromoted,
            let link = links.mirror(of: topic.id).flatMap({ links[$0.linkID] }),
            link.groups.matches(call.path.group)
        else { return }
        throw ProxyError(
            .illegalState,
            "the link '\(link.name)' copies this group's progress from its source; take jobs there, or use a group that the link excludes"
        )
    }

    private static func goesOn(after response: AdminResponse) -> Bool {
        response == noJobs || response.status == 503 || response.status == 429
    }

    /// The jobs of the first leader that has any; an error if it is final, or no leader could be asked.
    private func askEachLeader(
        _ request: JobRequest,
        until deadline: MonotonicTime,
        _ call: ProxyCall
    ) async -> AdminResponse {
        guard let topic = call.node.cluster.image.topic(request.topic) else {
            return ProxyError(.noTopic, "the topic '\(request.topic)' was deleted").response()
        }
        let leaders = Set(topic.allPartitions.compactMap(call.leader)).sorted()
        var outcome = ProxyError(.unavailable, "no partition of the topic has a leader; retry")
            .response()
        var request = request
        // No other leader waits for its turn.
        if leaders.count == 1, request.wait > 0 { request.wait = max(request.wait, .seconds(1)) }
        for leader in call.node.rotated(leaders) where !call.departure.isCancelled {
            request.wait = max(0, min(request.wait, deadline - call.now))
            let response: AdminResponse
            do { response = try await jobs(request, at: leader, call) } catch {
                response = ProxyError(error).response()
            }
            if response.status == 200, response != Self.noJobs { return response }
            if Self.goesOn(after: outcome), outcome != Self.noJobs || !Self.goesOn(after: response)
            {
                outcome = response
            }
        }
        return outcome
    }

    private func jobs(
        _ request: JobRequest,
        at leader: NodeID,
        _ call: ProxyCall
    ) async throws -> AdminResponse {
        guard leader == call.node.cluster.nodeID else {
            return try await call.forward(
                to: leader,
                body: request.json,
                within: request.wait + Self.leaderTimeout
            )
        }
        var response = Self.noJobs
        response.body = "{\"records\":[\(try await sessions.acquire(request, for: call))]}"
        return response
    }

    // MARK: Settling

    func acknowledge(_ call: ProxyCall) async throws -> AdminResponse {
        let (receipts, outcome) = try await call.body { body -> ([Receipt], JobOutcome) in
            try body.allow(["receipts", "type"])
            let receipts = try body.required("receipts").list(
                atMost: Self.maxReceipts,
                of: "a receipt"
            )
            return (try receipts.map(Receipt.parse), try body.required("type").choice())
        }
        try call.require(.read, on: .group(call.path.group), for: .shareAcknowledge)
        let byLeader = Dictionary(grouping: receipts.distinct(by: \.self), by: \.leader).sorted {
            $0.key < $1.key
        }
        let failures = await call.loop.mapInTasks(byLeader) {
            await self.settle($0.value, as: outcome, at: $0.key, call)
        }
        .flatMap(\.self)
        let list = failures.map {
            JSONValue.object([("receipt", .string($0.receipt.text))] + $0.error.members)
        }
        // A failure that may be transient comes first.
        guard let error = failures.map(\.error).max(by: { $0.status < $1.status }) else {
            return .json(.object(["failures": .array([])]))
        }
        return error.response(with: [("failures", .array(list))])
    }

    private func settle(
        _ receipts: [Receipt],
        as outcome: JobOutcome,
        at leader: NodeID,
        _ call: ProxyCall
    ) async -> [JobSessions.Failure] {
        let cluster = call.node.cluster
        guard leader != cluster.nodeID else {
            return await sessions.settle(receipts, as: outcome, for: call)
        }
        var error = JobSessions.lockEnded
        // Locks are only in the memory of their leader, which gives up its partitions when it is cut off.
        guard call.origin == .port,
            cluster.isLive(leader) || cluster.image.broker(leader)?.isFenced == false
        else {
            return receipts.map { ($0, error) }
        }
        do {
            let body = JSONValue.object([
                "receipts": .array(receipts.map { .string($0.text) }),
                "type": .string(outcome.rawValue),
            ])
            let response = try await call.forward(
                to: leader,
                body: body,
                within: Self.leaderTimeout
            )
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .httpRefusalNotRelayed { return [] }
            #endif
            guard response.status != 200 else { return [] }
            let json = try RequestJSON(parsing: Array(response.body.utf8))
            error = try ProxyError(described: json)
            if let failures = try json["failures"]?.list(atMost: .max, of: "a failure") {
                return try failures.map {
                    (try Receipt.parse($0.required("receipt")), try ProxyError(described: $0))
                }
            }
        } catch let failure {
            error = ProxyError(failure)
        }
        return receipts.map { ($0, error) }
    }
}

extension ProxyError {
    /// The error that another node's response describes.
    fileprivate init(described json: RequestJSON) throws {
        self.init(
            Code(rawValue: Int(try json.required("error_code").integer())) ?? .failed,
            try json.required("message").text()
        )
    }
}
