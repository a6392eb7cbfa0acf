import Synchronization
import TestSupport
import Testing

@testable import NodeCore

struct ArrivalPoolTests {
    @Test func `at the limit everybody waits until memory is free`() async {
        let budget = MemoryBudget(limit: 4_000)
        budget.add(3_000)
        expectTrue(budget.isExhausted)
        async let waited: Void = budget.waitForCapacity()
        budget.add(-1)
        await waited
        expectTrue(!budget.isExhausted)
    }

    @Test func `nobody waits for memory that cannot be given back`() async {
        let budget = MemoryBudget(limit: 4_000)
        budget.add(3_000)
        async let waited: Void = budget.waitForCapacity()
        budget.setStuck(true)
        await waited
        expectTrue(!budget.isExhausted)
        budget.setStuck(false)
        expectTrue(budget.isExhausted)
    }

    @Test func `large requests do not take the memory of ordinary ones`() async {
        let budget = MemoryBudget(limit: 64 << 20)
        #expect(budget.pool(for: 1 << 20) === budget.pool(for: 2 << 20))
        #expect(budget.pool(for: 1 << 20) !== budget.pool(for: 8 << 20))
        expectTrue(!budget.isExhausted)
    }

    @Test func `blocks are allocated ahead within the limit, or for one request alone`() {
        let pool = ArrivalPool(limit: 2 << 20)
        let arrivals = (0..<3).map { _ in ArrivalPool.Arrival(length: 1 << 20) }
        let capacities: [Int] = [1 << 20, 1 << 20, 64 << 10]
        expectEqual(arrivals.map(pool.firstCapacity), capacities)
        expectEqual(pool.firstCapacity(for: ArrivalPool.Arrival(length: 100 << 20)), 64 << 10)
        for arrival in arrivals { pool.end(arrival) }
        expectEqual(pool.firstCapacity(for: ArrivalPool.Arrival(length: 100 << 20)), 100 << 20)
    }

    @Test func `in a full pool one request goes on`() async {
        let pool = ArrivalPool(limit: 1_000)
        let first = ArrivalPool.Arrival(length: 5_000)
        expectTrue(await pool.received(999, of: first) > 0)
        expectTrue(!first.isPrivileged)
        expectTrue(await pool.received(3_000, of: first) > 0)
        expectTrue(first.isPrivileged)
        expectTrue(!pool.hasWaiting)
        pool.end(first)
        let second = ArrivalPool.Arrival(length: 5_000)
        _ = await pool.received(10, of: second)
        expectTrue(!second.isPrivileged)
    }

    private final class Order: Sendable {
        let places = Mutex<[Int]>([])
    }

    @Test func `the next to go on is the one with the least to come`() async {
        let pool = ArrivalPool(limit: 1_000)
        let first = ArrivalPool.Arrival(length: 5_000)
        _ = await pool.received(2_000, of: first)
        let order = Order()
        await withTaskGroup(of: Void.self) { group in
            for (place, length) in [9_000, 3_000, 6_000].enumerated() {
                group.addImmediateTask {
                    let arrival = ArrivalPool.Arrival(length: length)
                    _ = await pool.received(1_500, of: arrival)
                    order.places.withLock { $0.append(place) }
                    pool.end(arrival)
                }
            }
            expectTrue(pool.hasWaiting)
            pool.end(first)
        }
        expectEqual(order.places.withLock { $0 }, [1, 2, 0])
    }
}
