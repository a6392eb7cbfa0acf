import TestSupport
import Testing

@testable import Platform

struct QueueTests {
    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func `what goes in comes out in its order`(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        var queue = Queue<Int>()
        var (put, taken) = (0, 0)
        for _ in 0..<200 {
            for _ in 0..<generator.below(60) {
                queue.append(put)
                put += 1
            }
            for _ in 0..<generator.below(60) {
                expectEqual(queue.first, (taken < put ? taken : nil))
                expectEqual(queue.popFirst(), (taken < put ? taken : nil))
                taken = min(taken + 1, put)
            }
            expectEqual(queue.count, put - taken)
            expectEqual(queue.isEmpty, (put == taken))
        }
    }

    @Test func `the memory of a burst is given back`() {
        var queue = Queue<Int>()
        for value in 0..<10_000 { queue.append(value) }
        expectTrue((0..<10_000).allSatisfy { queue.popFirst() == $0 })
        #expect(queue.slots.count <= 256)
    }

    @Test func `what was taken is let go of at once`() {
        final class Element {}
        var queue = Queue<Element>()
        weak var first: Element?
        do {
            let element = Element()
            first = element
            queue.append(element)
            queue.append(Element())
        }
        #expect(first != nil)
        queue.popFirst()
        expectNil(first)
        expectEqual(queue.count, 1)
    }
}
