import Glibc
import Synchronization
import TestSupport
import Testing

@testable import Platform

/// A blocking call on a real loop; a loop that stalls fails these by the time limit.
@Suite(.timeLimit(.minutes(10))) struct BlockingCallTests {
    /// Blocks a thread until the test opens it.
    private final class Gate: Sendable {
        private let ends: [Int32]

        init() {
            var ends: [Int32] = [0, 0]
            precondition(pipe(&ends) == 0)
            self.ends = ends
        }

        deinit { for end in ends { close(end) } }

        func wait() {
            var byte: UInt8 = 0
            while read(ends[0], &byte, 1) != 1 {}
        }

        func open() { precondition(write(ends[1], "x", 1) == 1) }
    }

    /// Counts the calls that the loop passes on.
    private final class CountingWorker: Worker, @unchecked Sendable {
        // Unchecked: the count is atomic.
        let count = Atomic(0)
        private let worker = Machine.platform.makeWorker(name: "fallback")

        override func execute(_ body: @escaping @Sendable () -> Void) {
            count.add(1, ordering: .sequentiallyConsistent)
            worker.execute(body)
        }

        override func stop() { worker.stop() }
    }

    private let loop = RealEventLoop(index: 8, clock: Machine.platform.clock)
    private let worker = CountingWorker()

    /// Starts a blocking call that waits for `gate`, if any; returns whether the loop took it.
    private func begin(_ gate: Gate?) async -> Bool {
        let before = worker.count.load(ordering: .sequentiallyConsistent)
        await withCheckedContinuation { begun in
            loop.execute { [loop, worker] in
                loop.executeBlocking(orOn: worker) {
                    expectTrue(!loop.isCurrent)
                    begun.resume()
                    gate?.wait()
                }
            }
        }
        return worker.count.load(ordering: .sequentiallyConsistent) == before
    }

    private func threadOfLoop() async -> pthread_t {
        await withCheckedContinuation { found in
            loop.execute { [loop] in
                expectTrue(loop.isCurrent)
                found.resume(returning: pthread_self())
            }
        }
    }

    @Test func `timers and work go on while a call blocks, and two threads take turns`() async {
        defer { worker.stop() }
        var threads: Set<pthread_t> = []
        var takeovers = 0
        while takeovers < 4 {
            let gate = Gate()
            let before = await threadOfLoop()
            // Until the last call has returned, the next is the worker's.
            if await begin(gate) {
                await loop.sleep(nanoseconds: 1)
                let after = await threadOfLoop()
                #expect(after != before)
                threads.insert(after)
                takeovers += 1
            }
            gate.open()
        }
        expectEqual(threads.count, 2)
    }

    @Test func `while one call blocks, the next is the worker's`() async {
        defer { worker.stop() }
        let gate = Gate()
        expectTrue(await begin(gate))
        await expectEqual(begin(nil), false)
        gate.open()
    }

    @Test func `a call runs after the work of its turn, and a second one on the worker`() async {
        defer { worker.stop() }
        let seen = Box<[String]>([])
        await withCheckedContinuation { done in
            loop.execute { [loop, worker] in
                loop.executeBlocking(orOn: worker) {
                    seen.value.append("call")
                    done.resume()
                }
                loop.executeBlocking(orOn: worker) {}
                loop.execute { seen.value.append("work") }
            }
        }
        expectEqual(seen.value, ["work", "call"])
        let passedOn = worker.count.load(ordering: .sequentiallyConsistent)
        expectEqual(passedOn, 1)
    }

    /// Calls of about the length at which the standby takes over, so that both outcomes race.
    @Test func `one thread at a time runs the loop, whenever a call returns`() async {
        defer { worker.stop() }
        let (count, isBusy) = (Box(0), Box(false))
        let step: @Sendable () -> Void = { [loop] in
            expectTrue(loop.isCurrent)
            expectTrue(!isBusy.value)
            isBusy.value = true
            sched_yield()
            count.value += 1
            isBusy.value = false
        }
        for round in UInt32(0)..<60 {
            await withCheckedContinuation { done in
                loop.execute { [loop, worker] in
                    loop.executeBlocking(orOn: worker) {
                        for _ in 0..<50 { loop.execute(step) }
                        usleep(StandbyThread.checkMicroseconds * (20 + round) / 40)
                        loop.execute { done.resume() }
                    }
                }
            }
        }
        expectEqual(count.value, 3_000)
    }
}
