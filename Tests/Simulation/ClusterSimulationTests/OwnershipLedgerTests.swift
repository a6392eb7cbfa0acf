import KafkaProtocol
import TestSupport
import Testing

@testable import ClusterSimulation

struct OwnershipLedgerTests {
    private let first = TopicPartition(topic: "t", partition: 0)
    private let second = TopicPartition(topic: "t", partition: 1)
    private var ledger = OwnershipLedger()

    init() { _ = ledger.grant([first, second], to: "a", until: 100, now: 0) }

    @Test mutating func `a partition that is granted within another lease has two owners`() {
        let conflicts = ledger.grant([second], to: "b", until: 200, now: 99)
        expectEqual(conflicts, [OwnershipLedger.Conflict(partition: second, owner: "a")])
    }

    @Test mutating func `a released partition is free, and the others stay owned`() {
        ledger.release([first], of: "a")
        let conflicts = ledger.grant([first, second], to: "b", until: 200, now: 50)
        expectEqual(conflicts.map(\.partition), [second])
        expectNil(ledger.successor(of: "a", for: first))
    }

    @Test mutating func `a renewed lease lasts longer`() {
        let renewal = ledger.grant([first], to: "a", until: 150, now: 50)
        let conflicts = ledger.grant([first], to: "b", until: 200, now: 120)
        expectTrue(renewal.isEmpty)
        expectTrue(conflicts.count == 1)
    }

    @Test mutating func `a member whose lease has ended has a successor and no conflict`() {
        let conflicts = ledger.grant([first], to: "b", until: 200, now: 100)
        expectTrue(conflicts.isEmpty)
        expectTrue(ledger.partitions(of: "a", now: 100) == nil)
        expectEqual(ledger.successor(of: "a", for: first), "b")
        expectNil(ledger.successor(of: "a", for: second))
    }

    @Test mutating func `an assignment that arrives after its lease has ended takes nothing`() {
        let conflicts = ledger.grant([first], to: "b", until: 40, now: 50)
        expectTrue(conflicts.isEmpty)
        expectTrue(ledger.successor(of: "a", for: first) == nil)
    }
}
