import Bytes
import ClusterMetadata
import Coordinators
import KafkaWire

/// The states of one share group that a link hands to its coordinator; the response is an error i16.
package struct DeliveryImport: Sendable, Equatable, BinaryCodable {
    let group: String
    /// From a promotion, as opposed to a periodic round.
    let isFinal: Bool
    var states: [ImportedDelivery]

    /// A round that is late must not undo what the promotion has imported.
    func isAllowed(in mirror: TopicMirror?) -> Bool {
        switch mirror?.state {
        case .mirroring, .paused: true
        case .promoting: isFinal
        case .failed, .rejoining, .promoted, nil: false
        }
    }

    package static let layout = Layout(Self.init, \.group, \.isFinal, \.states)
        .ignoringTrailingBytes
}

/// The coordinators' response about the requested groups, and about all their share groups.
package struct ShareGroupUses: Sendable, Equatable, BinaryCodable {
    /// Also has an entry for an unused id.
    var shareGroups: [String: ShareGroupUse] = [:]
    /// The ids that groups of other types have.
    var otherTypes: Set<String> = []

    package static let layout = Layout(
        Self.init,
        fields: Field(
            \.shareGroups,
            as: Layout.list(.pair(String.layout, ShareGroupUse.layout)).keyed()
        ),
        Field(\.otherTypes, as: .set(sortedBy: \.self))
    ).ignoringTrailingBytes
}

extension ImportedDelivery: BinaryCodable {
    package static let layout = Layout(
        Self.init(topicID:partition:state:),
        \.topicID,
        \.partition,
        \.state
    )
}

extension ShareGroupUse: BinaryCodable {
    package static let layout = Layout.constant(Self()).then(\.isChanging).then(\.subscribedTopics)
}
