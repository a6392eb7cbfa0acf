import Platform
import Synchronization
import TestSupport
import Testing

@testable import Partitions

struct SegmentWorkerTests {
    private final class Order: Sendable {
        let names = Mutex<[String]>([])

        func job(_ name: String) -> @Sendable () -> Void {
            { self.names.withLock { $0.append(name) } }
        }
    }

    private let main = HeldWorker()
    private let writers = [HeldWorker(), HeldWorker()]
    private let order = Order()
    private let worker: SegmentWorker

    init() { worker = SegmentWorker(main: main, writers: writers) }

    private var startedWrites: [Int] { writers.map(\.jobs.count) }

    private func write(_ name: String) { worker.executeDirectWrite({}, then: order.job(name)) }

    private func finishWrite(on writer: Int) {
        for _ in 0..<2 { writers[writer].finishOne() }
    }

    @Test func `direct writes overlap with each other and with a flush`() {
        worker.executeBesideWrites(order.job("flush"))
        for name in ["first", "second", "third"] { write(name) }
        expectEqual(main.jobs.count, 1)
        expectEqual(startedWrites, [1, 1])
        finishWrite(on: 0)
        expectEqual(startedWrites, [1, 1])
        finishWrite(on: 0)
        expectEqual(order.names.withLock { $0 }, ["second", "third"])
    }

    @Test func `a removal waits for earlier direct writes, and later jobs wait for it`() throws {
        write("write")
        worker.execute(order.job("removal"))
        worker.executeBesideWrites(order.job("flush"))
        write("later write")
        #expect(main.jobs.isEmpty)
        try #require(startedWrites == [0, 1])
        finishWrite(on: 1)
        try #require(main.jobs.count == 2)
        expectEqual(startedWrites, [0, 0])
        main.finishOne()
        try #require(startedWrites == [0, 1])
        finishWrite(on: 1)
        main.finishOne()
        expectEqual(order.names.withLock { $0 }, ["write", "removal", "later write", "flush"])
    }
}
