import Bytes
import Coordinators
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import TestSupport
import Testing

@testable import ControlPlane
@testable import Operations
@testable import Partitions

struct StatisticsTests {
    @Test func `each group id has a label of its own, which leads back to it`() {
        let ids: [[UInt8]] =
            [[0x67], [0x67, 0xff], [0x67, 0xfe], [0x1b, 0x0a], []]
            + ["g\u{fffd}ff", "\u{e9}", "e\u{301}", "a\"\n"].map { Array($0.utf8) }
        let labels = ids.map { GroupLabel.text(of: String(wireBytes: $0)) }
        expectEqual(Set(labels.map { Array($0.utf8) }).count, ids.count)
        expectEqual(labels.map { GroupLabel.id(of: $0).wireBytes }, ids)
    }

    @Test func `a topic's counter does not fall when a replica leaves or restarts`() {
        func replica(_ index: Int32, _ records: Int64) -> (TopicPartition, ReplicaStatistics) {
            let traffic = Traffic(recordsIn: records)
            return (
                TopicPartition(topic: "t", partition: index),
                ReplicaStatistics(
                    startOffset: 0,
                    endOffset: 0,
                    localBytes: 0,
                    remoteBytes: 0,
                    traffic: traffic
                )
            )
        }
        var traffic = TopicTraffic()
        expectEqual(
            traffic.add([replica(0, 5), replica(1, 7)], readDuring: 0...1)["t"]?.recordsIn,
            12
        )
        expectEqual(traffic.add([replica(0, 6)], readDuring: 2...4)["t"]?.recordsIn, 13)
        // A concurrent scrape, with an older reading.
        expectEqual(traffic.add([replica(0, 5)], readDuring: 3...5)["t"]?.recordsIn, 13)
        expectEqual(traffic.add([replica(0, 2)], readDuring: 6...7)["t"]?.recordsIn, 15)
    }

    @Test func `pages of groups give each group once`() throws {
        let offsets = (0..<50_000).map { OffsetReference(raftGroupID: $0, offset: 1) }
        let groups = ["a", "b", "c", "d"].map {
            let summary = GroupSummary(
                id: $0,
                type: .classic,
                protocolType: "",
                state: .empty,
                members: 0
            )
            return GroupOffsets(summary: summary, offsets: offsets)
        }
        let all = GroupPage(coordinatorPartitions: 2, groups: groups)
        let first = try GroupPage(decoding: all.page(after: nil).encoded())
        let second = all.page(after: first.groups.last?.summary.id)
        expectTrue(!first.isLast)
        expectTrue(second.isLast)
        expectEqual(first.groups + second.groups, groups)
    }

    @Test(arguments: [GroupSelection.all, .summaries, .topic("t"), .group("")], [nil, "", "g"])
    func `a request for groups keeps its selection`(
        selection: GroupSelection,
        after: String?
    ) throws {
        let request = StatisticsRequest.groups(selection, after: after)
        try expectEqual(StatisticsRequest(decoding: request.encoded()), request)
    }

    @Test func `a start names its stage`() {
        let progress = StartupProgress()
        progress.enter(.recoveringWAL)
        expectEqual(progress.waitsFor, "the node is recovering its write-ahead log")
        progress.enter(.startingReplicas(started: 3, of: 40))
        expectEqual(progress.waitsFor, "the node has started 3 of 40 replicas")
        progress.enter(.restoring)
        expectEqual(progress.waitsFor, "the node is restoring a recovery point")
    }
}
