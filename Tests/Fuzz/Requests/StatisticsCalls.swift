import Bytes
import Coordinators
import FuzzDriver

@testable import Broker

/// The node calls for sizes and lag: what is accepted survives a round trip.
enum StatisticsCalls {
    /// The first byte of an input for this target.
    static let kind: UInt8 = 50

    static func check(_ payload: ByteSlice) {
        if let request = try? StatisticsRequest(decoding: payload) {
            require(request.encoded() == payload, "\(request) encodes otherwise")
        }
        if let page = try? GroupPage(decoding: payload) {
            require((try? GroupPage(decoding: page.encoded())) == page, "\(page) decodes otherwise")
        }
        check(Backlog.self, payload)
        check(ReplicaStatistics.self, payload)
    }

    private static func check<Item: StatisticsItem & Equatable>(_: Item.Type, _ payload: ByteSlice)
    {
        guard let items = try? Item.decode(payload, count: 2) else { return }
        require(
            (try? Item.decode(Item.encode(items), count: 2)) == items,
            "\(items) decode otherwise"
        )
    }

    static var seeds: [FuzzProgram.Seed] {
        let offset = OffsetReference(raftGroupID: 9, offset: 3)
        let summary = GroupSummary(
            id: "g",
            type: .classic,
            protocolType: "consumer",
            state: .stable,
            members: 1
        )
        let page = GroupPage(
            coordinatorPartitions: 1,
            groups: [GroupOffsets(summary: summary, offsets: [offset])]
        )
        return [
            ("call-backlogs", [kind] + StatisticsRequest.backlogs([offset]).encoded().array),
            ("call-group-page", [kind] + page.encoded().array),
        ]
    }
}
