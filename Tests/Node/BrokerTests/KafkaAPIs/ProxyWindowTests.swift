import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import KafkaAPIs
@testable import NodeCore
@testable import RecordAPIs

/// What is under way to other nodes, and what waits.
struct ProxyWindowTests {
    /// Calls whose responses the test triggers.
    private final class ScriptedCalls: NodeCalls, @unchecked Sendable {
        let livePeers: [NodeID: UInt64] = [:]
        // Unchecked: the simulation runs on one thread.
        struct Asked {
            let node: NodeID
            let request: ProduceRequest
            let timeout: Nanoseconds
            let response: UnsafeContinuation<Result<ByteSlice, PeerCallError>, Never>
        }

        var waiting: [Asked] = []
        private(set) var order: [String] = []

        func call(
            _ node: NodeID,
            _ operation: NodeOperation,
            _ payload: ByteRope,
            within nanoseconds: Nanoseconds
        ) async throws(PeerCallError) -> ByteSlice {
            guard operation == .forwardProduce, let bytes = payload.joined(),
                let request = try? ForwardedProduce.decodeRequest(bytes)
            else { throw .refused }
            order.append("\(node):\(request.topicData[0].name)")
            let result = await withUnsafeContinuation { response in
                waiting.append(
                    Asked(node: node, request: request, timeout: nanoseconds, response: response)
                )
            }
            return try result.get()
        }

        func respond(_ result: Result<ByteSlice, PeerCallError>? = nil) throws {
            let asked = waiting.removeFirst()
            var response = ProduceResponse()
            response.responses = asked.request.topicData.map { topic in
                var reply = ProduceResponse.TopicProduceResponse()
                reply.name = topic.name
                return reply
            }
            let encoded = try ForwardedProduce.encode(response)
            asked.response.resume(returning: result ?? .success(encoded))
        }
    }

    private final class World {
        let simulation = Simulation(seed: 1)
        let calls = ScriptedCalls()
        let proxy: ProduceProxy
        let platform: SimulatedPlatform
        private let unresponsive: Recorder

        private final class Recorder: @unchecked Sendable {
            // Unchecked: the simulation runs on one thread.
            var isResponsive = true
        }

        var isResponsive: Bool {
            get { unresponsive.isResponsive }
            set { unresponsive.isResponsive = newValue }
        }

        init(calls count: Int = 2, bytes: Int = 20_000) {
            let recorder = Recorder()
            unresponsive = recorder
            platform = SimulatedPlatform(simulation, host: "node1")
            var limits = ProduceProxy.Limits()
            (limits.calls, limits.bytes, limits.callBytes) = (count, bytes, 10_000)
            proxy = ProduceProxy(
                loop: platform.loops[0],
                calls: calls,
                metrics: ProxyMetrics(in: MetricsRegistry()),
                limits: limits
            ) { _ in recorder.isResponsive }
        }

        deinit { platform.end() }

        func pass(
            _ name: String,
            bytes: Int = 100,
            to node: NodeID = 2,
            timeout: Int32 = 1_000
        ) -> Box<ProduceProxy.Outcome> {
            var data = ProduceRequest.PartitionProduceData()
            data.records = ByteRope(ByteSlice(Array(repeating: 7, count: bytes)))
            var topic = ProduceRequest.TopicProduceData()
            topic.name = name
            topic.partitionData = [data]
            var request = ProduceRequest()
            request.timeoutMs = timeout
            request.topicData = [topic]
            let box = Box<ProduceProxy.Outcome>()
            let passed = request
            Task(executorPreference: platform.loops[0]) { [proxy] in
                box.value = await proxy.forward(passed, to: node)
            }
            settle()
            return box
        }

        /// Runs until the tasks that are ready have ended or wait, however long the loop stalls.
        func settle() {
            _ = platform.run(for: .seconds(1)) { for _ in 0..<20 { await Task.yield() } }
        }

        func run(_ milliseconds: Int64) {
            _ = simulation.run(for: .milliseconds(milliseconds)) { false }
        }
    }

    private static func code(_ box: Box<ProduceProxy.Outcome>) -> ErrorCode? {
        switch box.value {
        case nil: nil
        case .responded: ErrorCode.none
        case .failed(let code, _): code
        }
    }

    @Test func `so many calls are under way to a node, and the rest waits in its order`() throws {
        let world = World()
        let passed = (1...6).map { world.pass("\($0)") }
        // Another node has a window of its own.
        let other = world.pass("other", to: 3)
        expectEqual(world.calls.order, ["2:1", "2:2", "3:other"])
        for number in 0..<7 {
            #expect(world.calls.waiting.count <= 3)
            #expect(!world.calls.waiting.isEmpty, "\(number)")
            try world.calls.respond()
            world.settle()
        }
        expectEqual(world.calls.order, ["2:1", "2:2", "3:other", "2:3", "2:4", "2:5", "2:6"])
        expectTrue((passed + [other]).allSatisfy { Self.code($0) == ErrorCode.none })
    }

    @Test func `bytes are bounded too, and nobody small gets ahead`() throws {
        let world = World(calls: 10)
        _ = (1...3).map { world.pass("\($0)", bytes: 9_000) }
        _ = world.pass("small")
        expectEqual(world.calls.order, ["2:1", "2:2"])
        try world.calls.respond()
        world.settle()
        expectEqual(world.calls.order, ["2:1", "2:2", "2:3", "2:small"])
    }

    @Test func `what waits for longer than its request gives is not sent`() throws {
        let world = World(calls: 1)
        let first = world.pass("first", timeout: 5_000)
        let short = world.pass("short", timeout: 100)
        let long = world.pass("long", timeout: 5_000)
        world.run(100)
        world.settle()
        expectEqual(Self.code(short), .requestTimedOut)
        try world.calls.respond()
        world.settle()
        expectEqual(world.calls.order, ["2:first", "2:long"])
        // The wait was of its time.
        #expect(world.calls.waiting[0].timeout < .milliseconds(5_250 - 100))
        expectEqual(Self.code(first), ErrorCode.none)
        expectNil(Self.code(long))
    }

    @Test func `a node that is not live is not asked, nor is anybody who waits for it`() throws {
        let world = World(calls: 1)
        let first = world.pass("first")
        let waiting = (0..<3).map { world.pass("\($0)") }
        world.isResponsive = false
        try world.calls.respond(.failure(.unreachable))
        world.settle()
        // It may have done what it was asked, and nothing else.
        expectEqual(Self.code(first), .requestTimedOut)
        expectTrue(waiting.allSatisfy { Self.code($0) == .notLeaderOrFollower })
        expectEqual(world.calls.order, ["2:first"])
    }

    @Test func `the reason for a missing response says whether a batch may be there`() throws {
        let world = World()
        let outcomes: [(PeerCallError, ErrorCode)] = [
            (.timedOut, .requestTimedOut), (.unreachable, .requestTimedOut),
            (.refused, .notLeaderOrFollower), (.overloaded, .notLeaderOrFollower),
            (.tooLarge(bytes: 2, limit: 1), .messageTooLarge),
        ]
        for (error, code) in outcomes {
            let passed = world.pass("topic")
            try world.calls.respond(.failure(error))
            world.settle()
            expectEqual(Self.code(passed), code)
        }
        let garbled = world.pass("topic")
        try world.calls.respond(.success(ByteSlice("no result")))
        world.settle()
        expectEqual(Self.code(garbled), .requestTimedOut)
    }

    @Test func `what is too long for a call is refused`() throws {
        let world = World()
        let passed = world.pass("topic", bytes: 10_001)
        expectEqual(Self.code(passed), .messageTooLarge)
        #expect(world.calls.order.isEmpty)
    }
}
