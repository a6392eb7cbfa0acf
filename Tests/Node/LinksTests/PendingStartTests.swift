import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import Links

struct PendingStartTests {
    private let mirrors = Mirrors()
    private let place = PartitionID(topic: Mirrors.id(2), index: 0)

    /// The source has deleted the first 500 records of topic b.
    private func allowed(_ change: (inout ObservedPositions) -> Void) -> [Offset] {
        var reports = mirrors.reports(endingAt: 1_000)
        reports[TopicPartition(topic: "b", partition: 0)]?.sourceStart = 500
        var observed = ObservedPositions()
        observed.topics = mirrors.topics
        change(&observed)
        return PendingLogStarts(of: mirrors.topics, reports: reports).limited(by: observed)
            .map(\.offset)
    }

    @Test(arguments: [(100, 600, 100), (100, 300, 100), (100, 100, 500), (550, 600, 500)])
    func `a start stops at a position that is held back`(here: Int, source: Int, expected: Int) {
        let found = allowed {
            $0.local.groups["g"] = LocalGroup(positions: [place: GroupOffset(Offset(Int64(here)))])
            $0.source.groups["g"] = [place: GroupOffset(Offset(Int64(source)))]
        }
        expectEqual(found, [Offset(Int64(expected))])
    }

    @Test func `positions that are not known hold a start back`() {
        let local = LocalGroup(positions: [place: GroupOffset(100)])
        expectEqual(allowed { $0.local.groups["g"] = local }, [500])
        expectEqual(
            allowed { ($0.local.groups["g"], $0.source.failures["g"]) = (local, "down") },
            [100]
        )
        expectEqual(allowed { $0.local.unread = [0] }, [])
    }

    @Test func `a call carries its starts`() throws {
        let start = MirrorCall.Start(id: TopicPartition(topic: "b", partition: 3), offset: 7)
        let call = MirrorCall(step: .moveStarts, linkID: Mirrors.id(1), topics: [], starts: [start])
        try expectEqual(MirrorCall(decoding: call.encoded()), call)
    }
}
