import Bytes
import KafkaWire
import Platform
import TestSupport
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    @Test func `acts are undone beside a node with wrong settings and a wrong clock`() {
        var plan = ClusterPlan(seed: firstSeed(), seconds: 4, faults: .wrongNode)
        plan.hasUndo = true
        let outcome = ClusterRun.play(plan)
        expectEqual(outcome.violations, [], "\(outcome.lastEvents.joined(separator: "\n"))")
        expectEqual(outcome.faultCounts.map(\.name), ["wrong-settings", "wrong-clock"])
        let acts = UndoRound.Mistake.allCases.map(CoverageMark.made)
        #expect(outcome.marks.filter { acts.contains($0.mark) }.reduce(0) { $0 + $1.count } >= 2)
    }
}

struct UndoLedgerTests {
    private var ledger: UndoLedger {
        var ledger = UndoLedger(id: .zero, partitions: 2)
        ledger.acknowledge(["a", "b"], in: 0, at: 0)
        ledger.acknowledge(["d"], in: 0, at: 3)
        return ledger
    }

    @Test func `only an acknowledged record from the start on is missed`() {
        expectEqual(ledger.ends, [4, 0])
        expectEqual(ledger.firstMissing(in: [1: "b", 3: "d"], of: 0, from: 0), 0)
        expectNil(ledger.firstMissing(in: [1: "b", 3: "d"], of: 0, from: 1))
        expectEqual(ledger.names(below: [2, 0]), ["a", "b"])
    }

    @Test func `a record is wrong at another's offset, and where nobody sent it`() {
        expectNil(ledger.firstWrong(in: [0: "a", 2: "c"], of: 0, unacknowledged: ["c"]))
        expectEqual(ledger.firstWrong(in: [0: "a", 1: "c"], of: 0, unacknowledged: ["c"]), 1)
        expectEqual(ledger.firstWrong(in: [0: "a", 2: "b"], of: 0, unacknowledged: ["c"]), 2)
    }

    @Test func `values are found anywhere in a file`() {
        let values = ["t:1", "t:12"].map { UndoLedger.value(named: $0).array }
        let file = values[0] + Array("uu".utf8) + values[1] + Array("undo".utf8)
        expectEqual(UndoLedger.names(in: file), ["t:1", "t:12"])
        expectEqual(UndoLedger.names(in: []), [])
        // What compression leaves of a value.
        expectEqual(UndoLedger.names(in: Array((UndoLedger.mark + "6;xk3").utf8)), [])
    }
}
