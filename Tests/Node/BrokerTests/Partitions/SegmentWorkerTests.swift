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

    @Test func `direct writes overlap with each other and with a flush`() {
        worker.executeBesideWrites(order.job("flush"))
        for name in ["first", "second", "third"] { worker.executeDirectWrite(order.job(name)) }
        expectEqual(main.jobs.count, 1)
        expectEqual(startedWrites, [1, 1])
        writers[0].finishOne()
        expectEqual(startedWrites, [1, 1])
        writers[0].finishOne()
        expectEqual(order.names.withLock { $0 }, ["second", "third"])
    }

    @Test func `a removal waits for earlier direct writes, and later jobs wait for it`() throws {
        worker.executeDirectWrite(order.job("write"))
        worker.execute(order.job("removal"))
        worker.executeBesideWrites(order.job("flush"))
        worker.executeDirectWrite(order.job("later write"))
        #expect(main.jobs.isEmpty)
        try #require(startedWrites == [0, 1])
        writers[1].finishOne()
        try #require(main.jobs.count == 2)
        expectEqual(startedWrites, [0, 0])
        main.finishOne()
        try #require(startedWrites == [0, 1])
        writers[1].finishOne()
        main.finishOne()
        expectEqual(order.names.withLock { $0 }, ["write", "removal", "later write", "flush"])
    }
}
