import Bytes
import FuzzDriver
import Platform
import ReplicaPlanning

@testable import Balancing
@testable import ControlPlane
@testable import NodeCore
@testable import Operations
@testable import Partitions

/// The node calls for sizes, lag and health: what is accepted survives a round trip.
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
        let survivors = SurvivingReplicaService.call.response
        if let replicas = try? survivors.decode(payload) {
            let again = try? survivors.decode(survivors.encode(replicas))
            require(again == replicas, "\(replicas) decode otherwise")
        }
        if let status = try? NodeStatus(decoding: payload) {
            require((try? NodeStatus(decoding: status.encoded())) != nil, "\(status) is refused")
        }
        if let report = try? LoadReport(decoding: payload) {
            require((try? LoadReport(decoding: report.encoded())) == report, "\(report) differs")
            require(report.disk?.space() ?? 0 >= 0, "\(report) has negative space")
        }
        check(Backlog.self, payload)
        check(FullBacklog.self, payload)
        check(ReplicaStatistics.self, payload)
        check(FullReplica.self, payload)
    }

    private static func check<Item: StatisticsItem & Equatable>(_: Item.Type, _ payload: ByteSlice)
    {
        guard let items = try? Item.list(count: 2).decode(payload) else { return }
        require(
            (try? Item.list(count: 2).decode(Item.encode(items))) == items,
            "\(items) decode otherwise"
        )
    }

    static var seeds: [FuzzProgram.Seed] {
        let offset = OffsetReference(raftGroupID: 9, offset: 3)
        var page: [UInt8] = [0, 0, 0, 1, 1]
        for text in ["g", "classic", "consumer", "Stable"] {
            page += [0, 0, 0, UInt8(text.utf8.count)]
            page += text.utf8
        }
        page += [0, 0, 0, 1, 0, 0, 0, 1]
        page += [UInt8](repeating: 1, count: 16)
        return [
            ("call-backlogs", [kind] + StatisticsRequest.backlogs([offset]).encoded().array),
            (
                "call-groups",
                [kind] + StatisticsRequest.groups(.topic("t"), after: "g").encoded().array
            ),
            ("call-group-page", [kind] + page),
        ]
    }
}
