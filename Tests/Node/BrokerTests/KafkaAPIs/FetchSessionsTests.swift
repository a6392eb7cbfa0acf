import Bytes
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security
import TestSupport
import Testing

@testable import KafkaAPIs
@testable import KafkaServer
@testable import Partitions
@testable import RecordAPIs

/// Incremental fetches, as KIP-227 has them.
struct FetchSessionsTests {
    private final class HandClock: Clock, @unchecked Sendable {
        // Unchecked: a test runs on one thread at a time.
        var now: Int64 = 0
        var monotonicNanoseconds: Int64 { now }
        var wallMilliseconds: Int64 { 0 }
    }

    /// Runs the sessions' jobs wherever they are called from, one test at a time.
    private final class InlineLoop: EventLoop, @unchecked Sendable {
        // Unchecked: a test runs on one thread at a time.
        override var isCurrent: Bool { true }
        override func execute(_ body: @escaping @Sendable () -> Void) { body() }
        override func enqueue(_ job: consuming ExecutorJob) {
            UnownedJob(job).runSynchronously(on: asUnownedSerialExecutor())
        }
    }

    private let clock = HandClock()
    private let sessions: FetchSessions

    init() {
        sessions = FetchSessions(
            loop: InlineLoop(index: 0, clock: clock),
            shards: [],
            capacity: 2,
            metrics: MetricsRegistry(),
            generator: SeededGenerator(seed: 1)
        )
    }

    private func request(
        session: Int32 = 0,
        epoch: Int32,
        _ partitions: some Sequence<(String, Int32, Int64)> = [],
        forgetting: [(String, Int32)] = []
    ) -> FetchRequest {
        var request = FetchRequest()
        request.sessionId = session
        request.sessionEpoch = epoch
        request.topics = partitions.map { topic, index, offset in
            var partition = FetchRequest.FetchPartition()
            partition.partition = index
            partition.fetchOffset = offset
            partition.partitionMaxBytes = 1_000
            var entry = FetchRequest.FetchTopic()
            entry.topic = topic
            entry.partitions = [partition]
            return entry
        }
        request.forgottenTopicsData = forgetting.map { topic, index in
            var entry = FetchRequest.ForgottenTopic()
            entry.topic = topic
            entry.partitions = [index]
            return entry
        }
        return request
    }

    @Test func `who reads very many partitions names them each time`() async throws {
        let many = (0...500_000).map { ("t", Int32($0), Int64(0)) }
        try await expectEqual(open(request(epoch: 0, many)).sessionID, 0)
        let session = try await open(request(epoch: 0, many.dropLast())).sessionID
        #expect(session != 0)
        try await expectEqual(open(request(epoch: 0, [("u", 0, 0)])).sessionID, 0)
        await #expect(throws: Rejected.self) {
            _ = try await open(request(session: session, epoch: 1, [("t", 500_000, 0)]))
        }
        expectTrue(try await open(request(epoch: 0, [("u", 0, 0)])).sessionID != 0)
    }

    private func opening(
        _ request: FetchRequest,
        usesTopicIDs: Bool = false
    ) async -> FetchSessions.Opening {
        let spare = FetchSession(on: [])
        let opening = await sessions.open(request, usesTopicIDs: usesTopicIDs, spare: spare)
        guard case .plan(let plan) = opening else { return opening }
        // No topic exists, so all partitions stay due.
        let client = ClientIdentity(principal: .anonymous, host: "", listener: "")
        var authorization = FetchAuthorization(
            Access(nil, client: client, api: .fetch),
            isFromConsumer: true,
            byID: usesTopicIDs,
            in: PublishedImage()
        )
        plan.session.begin(FetchSession.Terms(), &authorization)
        return opening
    }

    private func slots(of plan: FetchPlan) -> [Int] {
        plan.session.due.sorted { plan.session[$0].turn < plan.session[$1].turn }
    }

    /// The response, with one outcome per partition in the order of their turns.
    private func close(_ plan: FetchPlan, _ outcomes: [ReadOutcome]) -> FetchResponse {
        var results = FetchResults()
        results.found = zip(slots(of: plan), outcomes).map {
            FetchResult(slot: $0, turn: plan.session[$0].turn, outcome: $1)
        }
        results.sort()
        defer { _ = plan.session.endFetch() }
        return results.takeResponse(to: plan)
    }

    private func open(_ request: FetchRequest) async throws -> FetchPlan {
        switch await opening(request) {
        case .plan(let plan): return plan
        case .rejected(let code): throw Rejected(code: code)
        }
    }

    private struct Rejected: Error, Equatable { let code: ErrorCode }

    private func rejection(_ request: FetchRequest) async -> ErrorCode? {
        guard case .rejected(let code) = await opening(request) else {
            return nil
        }
        return code
    }

    private func result(
        _ highWatermark: Offset,
        error: ErrorCode = .none,
        records: String = ""
    ) -> ReadOutcome {
        var outcome = ReadOutcome(error: error)
        outcome.highWatermark = highWatermark
        outcome.logStartOffset = 0
        if !records.isEmpty { outcome.records = ByteRope(ByteSlice(records)) }
        return outcome
    }

    private func names(_ plan: FetchPlan) -> [String] {
        slots(of: plan).map {
            let key = plan.session.keys[$0]
            return "\(key.topic)-\(key.index)@\(plan.session[$0].fetchOffset)"
        }
    }

    private func included(_ response: FetchResponse) -> [String] {
        response.responses.flatMap { topic in
            topic.partitions.map { "\(topic.topic)-\($0.partitionIndex)" }
        }
    }

    @Test func `a session ends with its connection`() async throws {
        let log = Logger("test")
        let client = ClientConnection(
            peer: "client:1",
            listener: ListenerSettings(address: SocketAddress(host: "127.0.0.1", port: 9092)),
            loop: sessions.loop,
            log: log,
            limiter: LogLimiter(every: .seconds(1), clock: clock)
        )
        let plan = try await open(request(epoch: 0, [("t", 0, 5)]))
        sessions.keep(plan.sessionID, for: client)
        _ = try await open(request(session: plan.sessionID, epoch: 1))
        client.end()
        let code = await rejection(request(session: plan.sessionID, epoch: 2))
        expectEqual(code, .fetchSessionIdNotFound)
    }

    @Test func `a fetch without a session leaves none behind`() async throws {
        let plan = try await open(request(epoch: -1, [("t", 0, 5)]))
        expectTrue(plan.sessionID == 0)
        expectTrue(!plan.isIncremental)
        expectTrue(names(plan) == ["t-0@5"])
        let response = close(plan, [result(9)])
        expectEqual(response.sessionId, 0)
        expectEqual(included(response), ["t-0"])
    }

    @Test func `an incremental fetch names what changed and returns what changed`() async throws {
        let full = try await open(request(epoch: 0, [("t", 0, 0), ("t", 1, 0), ("u", 0, 0)]))
        expectTrue(full.sessionID != 0)
        expectTrue(!full.isIncremental)
        let first = close(full, [result(5), result(5), result(5)])
        expectEqual(included(first), ["t-0", "t-1", "u-0"])
        // Partitions of a topic that follow one another share its entry.
        expectEqual(first.responses.map(\.topic), ["t", "u"])

        let id = full.sessionID
        let second = try await open(request(session: id, epoch: 1, [("t", 1, 3)]))
        expectTrue(second.isIncremental)
        expectTrue(names(second) == ["t-0@0", "t-1@3", "u-0@0"])
        let response = close(
            second,
            [result(5), result(5, records: "x"), result(6)]
        )
        expectEqual(response.sessionId, id)
        expectEqual(included(response), ["t-1", "u-0"])

        let third = try await open(request(session: id, epoch: 2))
        expectEqual(names(third), ["t-0@0", "u-0@0", "t-1@3"], "who had its turn comes last")
        let quiet = close(third, [result(5), result(6), result(5)])
        #expect(quiet.responses.isEmpty)
    }

    @Test func `turns outlast the forgetting of other partitions`() async throws {
        let full = try await open(request(epoch: 0, (0..<5).map { ("t", Int32($0), Int64(0)) }))
        _ = close(full, (0..<5).map { result($0) })
        let id = full.sessionID
        let first = try await open(request(session: id, epoch: 1))
        _ = close(
            first,
            (0..<5).map { (number: Int64) in
                result(Offset(number), records: number % 2 == 0 ? "x" : "")
            }
        )
        let second = try await open(
            request(session: id, epoch: 2, [("t", 2, 7)], forgetting: [("t", 0), ("t", 3)])
        )
        expectEqual(names(second), ["t-1@0", "t-2@7", "t-4@0"])
        expectEqual(included(close(second, [result(1), result(2), result(9)])), ["t-4"])
        let third = try await open(request(session: id, epoch: 3, [("t", 0, 1), ("t", 4, 8)]))
        expectEqual(names(third), ["t-1@0", "t-2@7", "t-4@8", "t-0@1"])
        let response = close(third, [result(1), result(2), result(9), result(0)])
        expectEqual(included(response), ["t-0"])
    }

    @Test func `an error is reported again and again, and its end is reported`() async throws {
        let full = try await open(request(epoch: 0, [("t", 0, 0)]))
        _ = close(full, [result(5)])
        for epoch: Int32 in 1...2 {
            let plan = try await open(request(session: full.sessionID, epoch: epoch))
            let response = close(plan, [result(-1, error: .notLeaderOrFollower)])
            expectEqual(included(response), ["t-0"])
        }
        let plan = try await open(request(session: full.sessionID, epoch: 3))
        expectEqual(included(close(plan, [result(5)])), ["t-0"])
    }

    @Test func `partitions are added and forgotten`() async throws {
        let full = try await open(request(epoch: 0, [("t", 0, 0), ("t", 1, 0)]))
        let id = full.sessionID
        let plan = try await open(
            request(session: id, epoch: 1, [("u", 7, 2)], forgetting: [("t", 0), ("x", 9)])
        )
        expectEqual(names(plan), ["t-1@0", "u-7@2"])
        let again = try await open(request(session: id, epoch: 2, [("t", 0, 4)]))
        expectEqual(names(again), ["t-1@0", "u-7@2", "t-0@4"])
    }

    @Test func `a session that keeps exchanging its partitions does not grow`() async throws {
        let id = try await open(request(epoch: 0, [("t", 0, 0)])).sessionID
        for epoch: Int32 in 1...100 {
            let plan = try await open(
                request(
                    session: id,
                    epoch: epoch,
                    [("t", epoch, 0)],
                    forgetting: [("t", epoch - 1)]
                )
            )
            expectEqual(names(plan), ["t-\(epoch)@0"])
            expectEqual(plan.session.size, 2)
        }
    }

    @Test func `a partition that is named twice keeps its place and takes its last offset`()
        async throws
    {
        for epoch: Int32 in [-1, 0] {
            let plan = try await open(
                request(epoch: epoch, [("t", 0, 1), ("u", 0, 2), ("t", 0, 3)])
            )
            expectEqual(names(plan), ["t-0@3", "u-0@2"])
        }
    }

    @Test func `a partition that is both named and forgotten is forgotten`() async throws {
        let id = try await open(request(epoch: 0, [("t", 0, 0), ("t", 1, 0)])).sessionID
        let plan = try await open(
            request(session: id, epoch: 1, [("t", 0, 5)], forgetting: [("t", 0)])
        )
        expectEqual(names(plan), ["t-1@0"])
    }

    @Test func `a session ends with its last partition`() async throws {
        let id = try await open(request(epoch: 0, [("t", 0, 0)])).sessionID
        let plan = try await open(request(session: id, epoch: 1, forgetting: [("t", 0)]))
        expectEqual(close(plan, []).sessionId, 0)
        await expectEqual(rejection(request(session: id, epoch: 2)), .fetchSessionIdNotFound)
    }

    @Test func `a session by names cannot go on by topic ids`() async throws {
        let id = try await open(request(epoch: 0, [("t", 0, 0)])).sessionID
        let opening = await opening(request(session: id, epoch: 1), usesTopicIDs: true)
        var code = ErrorCode.none
        if case .rejected(let found) = opening { code = found }
        expectEqual(code, .fetchSessionTopicIdError)
        await expectNil(rejection(request(session: id, epoch: 1)))
    }

    @Test func `a session keeps no name that a topic cannot have`() async throws {
        let long = String(repeating: "n", count: 250)
        try await expectEqual(open(request(epoch: 0, [(long, 0, 0)])).sessionID, 0)
        let id = try await open(request(epoch: 0, [(String(long.dropLast()), 0, 0)])).sessionID
        #expect(id != 0)
        let code = await rejection(request(session: id, epoch: 1, [(long, 0, 0)]))
        expectEqual(code, .fetchSessionIdNotFound)
    }

    @Test func `epochs count up by one`() async throws {
        let id = try await open(request(epoch: 0, [("t", 0, 0)])).sessionID
        for wrong: Int32 in [2, 3, .max, -2] {
            await expectEqual(
                rejection(request(session: id, epoch: wrong)),
                .invalidFetchSessionEpoch
            )
        }
        _ = try await open(request(session: id, epoch: 1))
        await expectEqual(rejection(request(session: id, epoch: 1)), .invalidFetchSessionEpoch)
        _ = try await open(request(session: id, epoch: 2))
        await expectEqual(rejection(request(session: id &+ 1, epoch: 3)), .fetchSessionIdNotFound)
    }

    @Test func `a session ends when its client says so, or begins anew`() async throws {
        let id = try await open(request(epoch: 0, [("t", 0, 0)])).sessionID
        let last = try await open(request(session: id, epoch: -1, [("t", 0, 0)]))
        expectEqual(last.sessionID, 0)
        await expectEqual(rejection(request(session: id, epoch: 1)), .fetchSessionIdNotFound)
        let first = try await open(request(epoch: 0)).sessionID
        let second = try await open(request(session: first, epoch: 0)).sessionID
        expectTrue(second != 0)
        expectTrue(second != first)
        await expectEqual(rejection(request(session: first, epoch: 1)), .fetchSessionIdNotFound)
    }

    @Test func `with a full cache a client goes on without a session, until one is old`()
        async throws
    {
        let first = try await open(request(epoch: 0)).sessionID
        clock.now = .seconds(60)
        let second = try await open(request(epoch: 0)).sessionID
        expectTrue(first != 0)
        expectTrue(second != 0)
        try await expectEqual(open(request(epoch: 0, [("t", 0, 0)])).sessionID, 0)
        clock.now = .seconds(121)
        let third = try await open(request(epoch: 0)).sessionID
        #expect(third != 0)
        await expectEqual(rejection(request(session: first, epoch: 1)), .fetchSessionIdNotFound)
        await expectNil(rejection(request(session: second, epoch: 1)))
    }
}
