import Bytes
import KafkaProtocol
import KafkaWire
import Platform

/// What a later purge must know of a topic that was removed for good.
///
/// Its records may still be in WAL files, quarantines and the bucket. The metadata has this for as
/// long as ``TopicCatalog/removed`` has the id, from feature level 5 on.
package struct TopicRemains: Sendable, Equatable, BinaryCodable {
    /// The raw values are stored.
    package enum Place: UInt8, Sendable, BinaryCodable {
        case disks = 1
        case disksAndBucket = 2
        /// A purge has erased the records, or is erasing them.
        case purged = 3
    }

    package let topicID: KafkaUUID
    package let name: String
    package var place: Place

    package static let layout = Layout(Self.init, \.topicID, \.name, \.place)
}

/// A topic whose deleted records a purge is to erase, although no act keeps them.
package struct ErasureTarget: Sendable, Equatable, BinaryCodable {
    /// `nil` for the earlier topics of the name whose ids the metadata does not have.
    package let topicID: KafkaUUID?
    package let isTiered: Bool

    package init(topicID: KafkaUUID?, isTiered: Bool) {
        (self.topicID, self.isTiered) = (topicID, isTiered)
    }

    package static let layout = Layout(Self.init, \.topicID, \.isTiered)
}

extension UndoAct {
    /// Whether the act erases topics by their name alone; its topic id is then a placeholder.
    package var erasesByName: Bool { topicID == Self.placeholder(for: id) }

    fileprivate static func placeholder(for id: Int64) -> KafkaUUID {
        KafkaUUID(high: .max, low: UInt64(truncatingIfNeeded: id))
    }
}

/// What removed topics have left in the bucket, and the acts that erase it.
package struct RemovedTopics {
    private let image: MetadataImage

    package init(_ image: MetadataImage) { self.image = image }

    /// The removed topics of this name that no purge has erased, oldest first.
    package func remains(named name: String) -> [TopicRemains] {
        image.topics.removed.compactMap { image.undo.remains[$0] }
            .filter { $0.name == name && $0.place != .purged }
    }

    /// Whether topics may have been removed that ``remains(named:)`` does not find.
    package var hasForgottenTopics: Bool {
        image.restore != nil || image.topics.removed.count == TopicCatalog.rememberedRemovals
            || image.topics.removed.contains { image.undo.remains[$0] == nil }
    }

    /// The next acts, one per target; they begin as purging, and so keep nothing.
    package func acts(
        erasing targets: [ErasureTarget],
        named name: String,
        at time: ClusterTime
    ) -> [UndoAct] {
        zip(image.undo.nextID..., targets).map { id, target in
            let topicID = target.topicID ?? UndoAct.placeholder(for: id)
            return UndoAct(
                id: id,
                kind: image.storedTopic(topicID) == nil
                    ? .topicDeletion : .recordDeletion(nodes: []),
                topicID: topicID,
                topic: name,
                principal: nil,
                time: time,
                lastTime: time,
                state: .purging(since: time),
                wasTiered: target.isTiered
            )
        }
    }
}
