import Bytes
import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeClient

/// Node 1 calls a handler on node 2.
struct LongCallTests {
    private typealias Outcome = Result<ByteSlice, LongCalls.Failure>

    /// Responds with the request; one that begins with "wait" waits for its release.
    private final class Echo: LongCallHandler, @unchecked Sendable {
        // Unchecked: the simulation runs on one thread.
        var sizes: [Int] = []
        var waiting: [Signal] = []
        var cancelled = 0
        let isCancellableAfterResponse = true

        func respond(to payload: ByteSlice, _ cancellation: Cancellation) async -> ByteRope {
            sizes.append(payload.count)
            cancellation.onCancel { [self] in cancelled += 1 }
            guard payload.prefix(4) == ByteSlice("wait") else { return ByteRope(payload) }
            let release = Signal()
            waiting.append(release)
            await release.wait()
            return ByteRope(payload)
        }
    }

    private let cluster: NodeCluster
    private let echo = Echo()

    init() throws {
        let cluster = try NodeCluster(3, seed: 61)
        try cluster.eventually("level 6") {
            cluster.up.allSatisfy { $0.image.featureLevel >= .level6 }
        }
        self.cluster = cluster
        try unwrap(cluster.machine(2).node).clients.inside.calls.register(echo, for: .httpRequest)
    }

    private func call(
        _ payload: ByteSlice,
        within timeout: Nanoseconds = .seconds(200),
        _ cancellation: Cancellation = Cancellation()
    ) throws -> TaskResult<Outcome> {
        let calls = try unwrap(cluster.machine(1).node).clients.inside.calls
        return try cluster.machine(1).spawn { () -> Outcome in
            do throws(LongCalls.Failure) {
                let rope = ByteRope(payload)
                let call = try await calls.call(
                    .httpRequest,
                    rope,
                    at: 2,
                    within: timeout,
                    cancellation
                )
                return .success(call.response)
            } catch {
                return .failure(error)
            }
        }
    }

    private func waitingCall(
        within timeout: Nanoseconds = .seconds(200),
        _ cancellation: Cancellation = Cancellation()
    ) throws -> TaskResult<Outcome> {
        let result = try call(ByteSlice("wait"), within: timeout, cancellation)
        try cluster.eventually("the call waits") { echo.waiting.count == 1 }
        // Until its request is confirmed.
        _ = cluster.simulation.run(for: .milliseconds(10))
        return result
    }

    /// Its period does not divide a part, so parts in another order are other bytes.
    private func payload(_ count: Int) -> ByteSlice {
        let period = (0..<251).map { UInt8($0) }
        var bytes: [UInt8] = []
        while bytes.count < count { bytes += period }
        return ByteSlice(bytes).prefix(count)
    }

    @Test func `payloads of no part, of one and of several arrive whole in both directions`() throws
    {
        let sizes = [0, 1 << 20, 1 << 20 + 1, PeerCalls.Limits().maxPayloadBytes + 5]
        for bytes in sizes.map(payload) {
            try expectTrue(cluster.value(of: call(bytes)) == .success(bytes), "\(bytes.count)")
        }
        expectEqual(echo.sizes, sizes)
        expectEqual(echo.cancelled, 0)
    }

    @Test func `a cancellation reaches the handler`() throws {
        let cancellation = Cancellation()
        let result = try waitingCall(cancellation)
        _ = try cluster.machine(1).spawn { cancellation.cancel() }
        try expectEqual(cluster.value(of: result), .failure(.cancelled))
        try cluster.eventually("the handler is cancelled", seconds: 1) { echo.cancelled == 1 }
    }

    @Test func `a call whose time is over ends on both nodes`() throws {
        try expectEqual(cluster.value(of: waitingCall(within: .seconds(1))), .failure(.timedOut))
        try cluster.eventually("the handler is cancelled", seconds: 1) { echo.cancelled == 1 }
    }

    @Test(arguments: [false, true])
    func `a call is lost long before its deadline if its peer is killed`(restarts: Bool) throws {
        let result = try waitingCall()
        cluster.machine(2).kill()
        if restarts { cluster.machine(2).start() }
        try expectEqual(cluster.value(of: result), .failure(.lost))
        if !restarts { try expectEqual(cluster.value(of: call(ByteSlice())), .failure(.notSent)) }
    }

    @Test(arguments: [false, true])
    func `a handler is cancelled if its caller is killed`(restarts: Bool) throws {
        _ = try waitingCall()
        cluster.machine(1).kill()
        if restarts { cluster.machine(1).start() }
        try cluster.eventually("the handler is cancelled") { echo.cancelled == 1 }
    }

    @Test func `more calls wait than a peer serves at once, and another one passes them`() throws {
        let payloads = (0..<1_000).map { ByteSlice("wait \($0)") }
        expectTrue(payloads.count > PeerCalls.Limits().maxServing)
        let results = try payloads.map { try call($0) }
        try cluster.eventually("all wait") { echo.waiting.count == payloads.count }
        try expectEqual(cluster.value(of: call(ByteSlice("now"))), .success(ByteSlice("now")))
        expectTrue(results.allSatisfy { $0.value == nil })
        _ = try cluster.machine(2).spawn { [echo] in for call in echo.waiting { call.fire() } }
        try expectTrue(results.map(cluster.value) == payloads.map { .success($0) })
    }

    /// Otherwise bytes that a client has chosen would be read as a request, with its caller.
    @Test func `the rest of a request whose first parts were dropped is not served`() throws {
        cluster.simulation.network.limit(bytesPerSecond: 5 << 20, from: "node1", to: "node2")
        let result = try call(payload(3 << 20), within: .milliseconds(50))
        try expectEqual(cluster.value(of: result), .failure(.timedOut))
        expectEqual(echo.sizes, [])
    }
}
