import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

struct BacklogReadersTests {
    @Test func `bytes that nobody reads are a backlog, but only where consumers would read them`() {
        var readers = BacklogReaders()
        expectEqual(readers.areExpected(servesConsumers: true, logEnd: Offset(9), now: 0), true)
        expectEqual(readers.areExpected(servesConsumers: false, logEnd: Offset(9), now: 0), false)
    }

    @Test func `a consumer that keeps up needs no page cache, until it stops`() {
        var readers = BacklogReaders()
        readers.noteRead()
        expectEqual(
            readers.areExpected(servesConsumers: true, logEnd: Offset(9), now: 60_000),
            false
        )
        expectEqual(
            readers.areExpected(servesConsumers: true, logEnd: Offset(9), now: 60_500),
            false
        )
        expectEqual(
            readers.areExpected(servesConsumers: true, logEnd: Offset(9), now: 61_000),
            true
        )
    }

    @Test(arguments: [true, false])
    func `a lagging consumer counts for two minutes, also beside one that keeps up`(leads: Bool) {
        var readers = BacklogReaders()
        readers.noteSegmentRead(at: Offset(0))
        let expected = [0, 119_000, 120_000].map { (now: ClusterTime) in
            readers.noteRead()
            return readers.areExpected(servesConsumers: leads, logEnd: Offset(9), now: now)
        }
        expectEqual(expected, [true, true, false])
    }

    @Test(arguments: [(lag: 300, isKept: false), (lag: 5_000, isKept: true)])
    func `a consumer lags only if it is seconds behind`(lag: Int64, isKept: Bool) {
        var readers = BacklogReaders()
        // The log takes a record each millisecond, and writes ten times a second.
        let kept = stride(from: Int64(100), through: 10_000, by: 100).map { now in
            readers.noteRead()
            if now > lag { readers.noteSegmentRead(at: Offset(now - lag)) }
            return readers.areExpected(
                servesConsumers: true,
                logEnd: Offset(now),
                now: ClusterTime(now)
            )
        }
        expectEqual(kept.contains(true), isKept)
        expectEqual(kept.last, isKept)
    }
}
