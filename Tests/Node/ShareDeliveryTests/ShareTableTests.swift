import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage
@testable import ShareDelivery

struct ShareTableTests {
    private func table(_ commands: (ShareStateEpoch, ShareCommand.Action)...) -> ShareTable {
        var table = ShareTable()
        for (epoch, action) in commands {
            table.apply(ShareCommand(group: "g", stateEpoch: epoch, action))
        }
        return table
    }

    private let accept = ShareCommand.Action.update([ShareUpdate(10..<15, .accepted)])

    @Test func `jobs stay kept until a release that knows of the last act`() throws {
        var kept = table(
            (1, .start(at: 3)),
            (2, .keepJobs(compactedBefore: 0)),
            (2, .start(at: 9)),
            (3, .keepJobs(compactedBefore: 0)),
            (3, .delete),
            (2, .releaseJobs(before: .max))
        )
        expectEqual(kept.keptJobs["g"]?.first, 3)
        try expectEqual(ShareTable(decoding: unwrap(kept.encoded())), kept)
        kept.apply(ShareCommand(group: "g", stateEpoch: 3, .releaseJobs(before: .max)))
        expectEqual(kept, table((3, .delete)))
    }

    @Test(arguments: [0, 6] as [Offset])
    func `kept jobs are lost only to compaction after their act`(earlier: Offset) {
        var kept = table(
            (1, .start(at: 3)),
            (2, .keepJobs(compactedBefore: earlier)),
            (2, .start(at: 9)),
            (3, .keepJobs(compactedBefore: 8))
        )
        expectEqual(kept.keptJobs["g"]?.compactionLimit, max(3, earlier))
        kept.apply(ShareCommand(group: "g", stateEpoch: 3, .releaseJobs(before: 9)))
        expectEqual(kept.keptJobs["g"]?.compactionLimit, 9)
    }

    @Test func `a repeated start changes nothing, and a reset fences the old updates`() {
        expectEqual(
            table((1, .start(at: 10)), (1, accept), (1, .start(at: 10))).groups["g"]?.start,
            15
        )
        expectEqual(
            table((1, .start(at: 3)), (2, .start(at: 10)), (1, accept)).groups["g"]?.start,
            10
        )
    }

    @Test func `a start that a deletion has overtaken is fenced`() {
        #expect(table((2, .delete), (1, .start(at: 0))).groups.isEmpty)
        expectEqual(table((2, .delete), (3, .start(at: 4)), (2, .delete)).groups["g"]?.start, 4)
    }

    @Test func `what is settled stays settled`() {
        let release = ShareUpdate(8..<17, .released(deliveries: 1, due: 0))
        let progress = table((1, .start(at: 9)), (1, accept), (1, .update([release]))).groups["g"]
        expectEqual(progress?.ranges.map(\.offsets), [9..<10, 15..<17])
        expectEqual(progress?.totals.redeliveries, 3)
    }

    @Test func `the state is in the checkpoint, and ends with a repaired log`() throws {
        var checkpoint = Checkpoint()
        let owed = ShareUpdate(20..<22, .archiving(deliveries: 3, .exhausted))
        let commands =
            [.start(at: 9), accept, .update([owed])].map {
                ShareCommand(group: "g", stateEpoch: 1, $0)
            }
            + [ShareCommand(group: "gone", stateEpoch: 7, .delete)]
        var producers = ProducerTable()
        try checkpoint.features.open([ShareTable.self])
        for command in commands {
            _ = checkpoint.features.apply(command.entry, producers: &producers)
        }
        var stored = try Checkpoint(decoding: checkpoint.encoded(.level3), in: nil).features
        expectEqual(commands[0].entry[0], 100)
        expectEqual(Array(stored.encoded().keys), [100])
        try stored.open([ShareTable.self])
        expectEqual(stored[ShareTable.self], checkpoint.features[ShareTable.self])
        stored.truncate(at: 12)
        let repaired = stored[ShareTable.self].groups["g"]
        expectEqual(repaired?.unsettled(in: 0..<30).map(\.offsets), [9..<10, 12..<30])
    }
}
