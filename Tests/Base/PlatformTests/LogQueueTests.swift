import Glibc
import Synchronization
import TestSupport
import Testing

@testable import Platform

/// A destination that the test blocks, breaks and reads.
private final class Destination: Sendable {
    let lines = Mutex<[String]>([])
    let isBlocked = Atomic(false)
    let isBroken = Atomic(false)
    let attempts = Atomic(0)

    func write(_ line: String) -> Bool {
        attempts.add(1, ordering: .sequentiallyConsistent)
        while isBlocked.load(ordering: .sequentiallyConsistent) { sched_yield() }
        if isBroken.load(ordering: .sequentiallyConsistent) { return false }
        lines.withLock { $0.append(line) }
        return true
    }

    var written: [String] { lines.withLock { $0 } }
}

@Suite(.timeLimit(.minutes(5))) struct `The queue of log lines` {
    private let destination = Destination()
    private let worker = RealWorker(name: "log", clock: RealClock())

    private func makeQueue(timeout: Int64) -> LogQueue {
        LogQueue(
            capacityBytes: 10,
            timeoutNanoseconds: timeout,
            worker: worker,
            write: { [destination] in destination.write($0) },
            dropNotice: { "dropped \($0)" }
        )
    }

    @Test func `a line is written before the call returns, also one above the capacity`() {
        defer { worker.stop() }
        let queue = makeQueue(timeout: .seconds(3600))
        let lines = (0..<100).map { "line number \($0)" }
        for (index, line) in lines.enumerated() {
            queue.append(line)
            expectEqual(destination.written.count, index + 1)
        }
        expectEqual(destination.written, lines)
        expectEqual(queue.dropped.current, 0)
    }

    @Test func `a blocked destination loses the oldest lines and gets their count`() {
        defer { worker.stop() }
        let queue = makeQueue(timeout: .milliseconds(1))
        destination.isBlocked.store(true, ordering: .sequentiallyConsistent)
        queue.append("first")
        while destination.attempts.load(ordering: .sequentiallyConsistent) == 0 { sched_yield() }
        for number in 1000..<2000 { queue.append("\(number)") }
        expectEqual(queue.dropped.current, 998)
        expectTrue(!queue.flush(nanoseconds: .milliseconds(1)))

        destination.isBlocked.store(false, ordering: .sequentiallyConsistent)
        expectTrue(queue.flush(nanoseconds: .seconds(3600)))
        expectEqual(destination.written, ["first", "dropped 998", "1998", "1999"])
    }

    @Test func `lines that fail are counted and reported once writing works again`() {
        defer { worker.stop() }
        let queue = makeQueue(timeout: .seconds(3600))
        destination.isBroken.store(true, ordering: .sequentiallyConsistent)
        for line in ["a", "b", "c"] { queue.append(line) }
        destination.isBroken.store(false, ordering: .sequentiallyConsistent)
        for line in ["d", "e"] { queue.append(line) }
        expectEqual(destination.written, ["dropped 3", "d", "e"])
        expectEqual(queue.dropped.current, 3)
    }
}
