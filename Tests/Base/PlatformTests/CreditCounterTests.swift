import Platform
import TestSupport
import Testing

struct CreditCounterTests {
    private static let limit = 1 << 30
    private let counter = CreditCounter(limit: CreditCounterTests.limit)

    @Test func `small changes that cancel out leave the shared total alone`() {
        for _ in 0..<100_000 {
            counter.add(200)
            counter.add(-200)
        }
        // One block for each processor that the thread has run on.
        #expect((1...64).contains(counter.transferCount))
        expectEqual(counter.value, 0)
    }

    @Test func `credit that other threads hold does not count towards the limit`() async {
        await withTaskGroup(of: Void.self) { [counter] group in
            for _ in 0..<8 {
                group.addTask {
                    for _ in 0..<2_000 { counter.add(3_000) }
                    for _ in 0..<2_000 { counter.add(-2_999) }
                }
            }
        }
        expectEqual(counter.value, 16_000)
        counter.add(Self.limit - 16_001)
        expectTrue(!counter.reaches(Self.limit))
        counter.add(1)
        expectTrue(counter.reaches(Self.limit))
        counter.add(-1)
        expectTrue(!counter.reaches(Self.limit))
    }
}
