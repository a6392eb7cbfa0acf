import Platform
import TestSupport
import Testing

@testable import NodeCore

@Suite(.timeLimit(.minutes(10))) struct MemoryBudgetTests {
    /// Three quarters, 100 bytes, are for what is held.
    private let budget = MemoryBudget(limit: 134)
    private let loop = TestNode.platform.loops[0]

    @Test func `what is added and taken is counted`() {
        budget.add(60)
        expectTrue(budget.heldBytes == 60)
        expectTrue(!budget.isExhausted)
        budget.add(40)
        expectTrue(budget.isExhausted)
        budget.add(-1)
        expectTrue(budget.heldBytes == 99)
        expectTrue(!budget.isExhausted)
    }

    @Test func `with free memory nobody waits`() async {
        budget.add(99)
        await budget.waitForCapacity()
    }

    @Test func `a waiter goes on once memory is free`() async {
        budget.add(150)
        let passed = Counter()
        let begun = Counter()
        await withTaskGroup(of: Void.self) { group in
            for _ in 0..<10 {
                group.addTask(executorPreference: loop) {
                    begun.increment()
                    await budget.waitForCapacity()
                    passed.increment()
                }
            }
            // Every turn of the loop takes them further, until all of them wait.
            group.addTask(executorPreference: loop) {
                while begun.current < 10 { await loop.sleep(nanoseconds: 0) }
                await loop.sleep(nanoseconds: 0)
                budget.add(-40)
                expectTrue(budget.isExhausted)
                expectTrue(passed.current == 0)
                budget.add(-20)
            }
        }
        expectEqual(passed.current, 10)
    }

    @Test func `no wake-up is lost between many that wait and many that give back`() async {
        await withTaskGroup(of: Void.self) { group in
            for _ in 0..<8 {
                group.addTask {
                    for _ in 0..<500 {
                        await budget.waitForCapacity()
                        budget.add(40)
                        budget.add(-40)
                    }
                }
            }
        }
        expectEqual(budget.heldBytes, 0)
    }
}
