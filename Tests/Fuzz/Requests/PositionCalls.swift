import Bytes
import Coordinators
import FuzzDriver
import KafkaWire
import Platform

@testable import Links

/// The positions that a link reads from other nodes, and hands to them.
enum PositionCalls {
    static func check(_ payload: ByteSlice) {
        if let query = try? PositionQuery(decoding: payload) {
            require((try? PositionQuery(decoding: query.encoded())) == query, "\(query)")
        }
        if let found = try? ShardPositions(decoding: payload) {
            require((try? ShardPositions(decoding: found.encoded())) == found, "\(found)")
        }
        if let asked = try? PositionImport(decoding: payload) {
            require((try? PositionImport(decoding: asked.encoded())) == asked, "\(asked)")
        }
    }

    static var seeds: [(name: String, payload: [UInt8])] {
        let (id, position) = (KafkaUUID(high: 1, low: 2), GroupOffset(7, metadata: "m"))
        let place = PartitionID(topic: id, index: 3)
        let query = PositionQuery(linkID: id, topics: [id], shards: [0, 4], isExact: true)
        let group = LocalGroup(.hadMembers, positions: [place: position])
        let update = GroupUpdate(of: "g", use: .neverJoined, [.init(place, from: 9, to: position)])
        let asked = PositionImport(linkID: id, stage: .draining, updates: [update])
        return [
            ("position-query", query.encoded().array),
            (
                "position-response",
                ShardPositions(shards: [4], groups: ["g": group]).encoded().array
            ),
            ("position-import", asked.encoded().array),
        ]
    }
}
