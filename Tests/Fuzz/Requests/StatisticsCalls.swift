import Bytes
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
        let texts = ["g", "classic", "consumer", "Stable"].flatMap {
            [0, 0, 0, UInt8($0.utf8.count)] + Array($0.utf8)
        }
        let one: [UInt8] = [0, 0, 0, 1]
        let page = [one, [1], texts, one, one, Array(repeating: 1, count: 16)].flatMap(\.self)
        return [
            ("call-backlogs", [kind] + StatisticsRequest.backlogs([offset]).encoded().array),
            ("call-group-page", [kind] + page),
        ]
    }
}
