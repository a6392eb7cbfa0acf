import Bytes
import Coordinators
import FuzzDriver
import KafkaProtocol
import KafkaWire
import Platform

@testable import Links
@testable import ShareDelivery

/// The delivery state that a link reads from its source, and hands to other nodes.
enum DeliveryCalls {
    static func check(_ payload: ByteSlice) {
        if let asked = try? DeliveryImport(decoding: payload) {
            require((try? DeliveryImport(decoding: asked.encoded())) == asked, "\(asked)")
        }
        if let uses = try? ShareGroupUses(decoding: payload) {
            require((try? ShareGroupUses(decoding: uses.encoded())) == uses, "\(uses)")
        }
        if let request = try? SpaceShortageCall.Request(decoding: payload) {
            require(request.encoded() == payload, "\(request)")
        }
        var reader = ByteReader(payload)
        let kafkas = (try? KafkaShareStates.readResponse(from: &reader))?.values.map {
            try? $0.get()
        }
        for case let state? in (kafkas ?? []) + [try? ShareProgress(decoding: payload)] {
            require((try? ShareProgress(decoding: state.encoded())) == state, "\(state)")
            let other = ShareProgress(start: Offset(state.start.rawValue / 2 + 9))
            let both = state.limited(to: other)
            require(both.settledCount(aheadOf: other, from: 0) == 0, "\(state)")
            require(both.settledCount(aheadOf: state, from: 0) == 0, "\(state)")
        }
    }

    static var seeds: [(name: String, payload: [UInt8])] {
        var state = ShareProgress(start: 2)
        state.apply([
            ShareUpdate(3..<4, .released(deliveries: 2, due: 9)), ShareUpdate(5..<20, .accepted),
        ])
        var packed = ShareProgress(stateEpoch: 1, start: 2, compactedBefore: 5)
        packed.apply([
            ShareUpdate(3..<4, .released(deliveries: 2, due: ClusterTime(1 << 40))),
            ShareUpdate(5..<20, .accepted),
            ShareUpdate(21..<30, .archiving(deliveries: 0, .expired)),
        ])
        let saved = SavedDelivery(start: state.start, progress: state.encoded())
        let asked = DeliveryImport(
            group: "g",
            isFinal: true,
            states: [
                ImportedDelivery(topicID: KafkaUUID(high: 1, low: 2), partition: 3, state: saved)
            ]
        )
        var use = ShareGroupUse()
        use.subscribedTopics = ["jobs"]
        func number(_ value: UInt8) -> [UInt8] { [0, 0, 0, 0, 0, 0, 0, value] }
        let kafka: [[UInt8]] = [
            [2], number(1), number(2), [2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1], number(2),
            [2], number(4), number(6), [2, 0, 1, 0], [0, 0, 0],
        ]
        return [
            ("delivery-shortage", SpaceShortageCall.Request(groupID: 4, before: 9).encoded().array),
            ("delivery-state", state.encoded().array),
            ("delivery-packed", packed.encoded().array),
            ("delivery-import", asked.encoded().array),
            (
                "delivery-uses",
                ShareGroupUses(shareGroups: ["g": use], otherTypes: ["c"]).encoded().array
            ),
            ("delivery-kafka", kafka.flatMap { $0 }),
        ]
    }
}
