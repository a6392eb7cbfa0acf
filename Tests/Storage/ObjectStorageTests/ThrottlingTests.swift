import Bytes
import ObjectStorage
import Platform
import Simulator
import TestSupport
import Testing

struct ThrottlingTests {
    private let world = StoreWorld()
    private let pacer: RequestPacer

    init() {
        pacer = RequestPacer(loop: world.platform.loops[0])
        world.store.objects["key"] = ByteSlice("records")
    }

    private func makeStore(attempts: Int = 4, timeLimit: Nanoseconds? = nil) -> RetryingStore {
        RetryingStore(
            world.store,
            attempts: attempts,
            timeLimit: timeLimit,
            pacer: pacer,
            loop: world.platform.loops[0],
            generator: world.platform.makeGenerator(),
            metrics: MetricsRegistry()
        )
    }

    /// A hundred users of the store, each with a wrapper of its own, that never rest until then.
    private func startReaders(forSeconds seconds: Int64) throws {
        let (loop, stores) = (world.platform.loops[0], (0..<100).map { _ in makeStore() })
        try world.run {
            let end = loop.clock.monotonic + Nanoseconds.seconds(seconds)
            for store in stores {
                Task(executorPreference: loop) {
                    while loop.clock.monotonic < end {
                        _ = try? await store.get("key", .range(0..<1))
                        await loop.sleep(nanoseconds: .milliseconds(100))
                    }
                }
            }
        }
    }

    private func requests(inSeconds seconds: Int64) throws -> Int {
        let before = world.store.requests.count
        try world.pass(seconds: seconds)
        return world.store.requests.count - before
    }

    @Test func `all users slow down together, and are back soon after the throttling`() throws {
        try startReaders(forSeconds: 10)
        let usual = try requests(inSeconds: 1)
        expectNil(pacer.throttling)
        world.store.condition = .throttling(percent: 100)
        try world.pass(seconds: 1)
        let throttled = try requests(inSeconds: 5)
        expectTrue((15...21).contains(throttled), "\(throttled) requests")
        expectEqual(pacer.throttling?.reason, .throttled)
        world.store.condition = .healthy
        try world.pass(seconds: 2)
        let recovered = try requests(inSeconds: 1)
        expectTrue(recovered > usual * 8 / 10, "\(recovered) of \(usual) requests")
        try world.pass(seconds: 8)
        expectNil(pacer.throttling)
    }

    @Test func `a request waits only for those that came before it`() throws {
        try startReaders(forSeconds: 600)
        world.store.condition = .throttling(percent: 100)
        try world.pass(seconds: 2)
        let store = makeStore(attempts: 1)
        for _ in 0..<5 {
            let before = world.store.requests.count
            _ = try? world.run { try await store.get("key", .range(0..<1)) }
            expectTrue(world.store.requests.count - before <= 101)
        }
    }

    @Test func `no request is sent after its time limit`() throws {
        world.store.condition = .throttling(percent: 100)
        let store = makeStore(attempts: 100, timeLimit: .seconds(1))
        let clock = world.platform.loops[0].clock
        let began = clock.monotonic
        let error = #expect(throws: ObjectStoreError.self) {
            try world.run { try await store.get("key", .range(0..<1)) }
        }
        expectEqual(error?.reason, .throttled)
        expectTrue(world.store.requests.gets > 1)
        expectTrue(clock.monotonic - began < Nanoseconds.milliseconds(1_100))
    }
}
