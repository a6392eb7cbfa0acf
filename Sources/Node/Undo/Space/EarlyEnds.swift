import Admin
import ClusterMetadata
import Coordinators
import KafkaWire
import NodeCore
import Platform

/// The health's warnings about data that was not kept for all of `undo.retention.ms`.
package struct EarlyEnds {
    private let image: MetadataImage

    package init(_ image: MetadataImage) { self.image = image }

    /// One for each act that is final although its time is not over; deleted topics first.
    package func warnings(at now: ClusterTime) -> [ClusterHealth.Issue] {
        image.undo.endedEarly.filter { UndoPolicy(image).expiry(of: $0.act) > now }
            .sorted {
                ($0.act.priority.rawValue, $0.act.id) > ($1.act.priority.rawValue, $1.act.id)
            }
            .compactMap { act, ending in
                ending.earlyCause.map { .endedEarly(topic: act.topic, act: act.id, reason: $0) }
            }
    }

    func warning(of dropped: DroppedPositions, at now: ClusterTime) -> NodeCondition? {
        guard let time = dropped.lastTime,
            now.rawValue &- time.rawValue < UndoPolicy(image).retention.rawValue
        else {
            return nil
        }
        return Self.warning(
            "groups' positions that were saved for undo were dropped early, for lack of memory or"
                + " at a group's limit of acts; see chronik undo list, and raise memory.bytes"
        )
    }

    func warning(ofIncomplete topics: Set<KafkaUUID>) -> NodeCondition? {
        let names = topics.compactMap {
            image.undo.acts(of: $0).last.map(KeptTopics(image).topicName(of:))
        }.sorted()
        guard !names.isEmpty else { return nil }
        return Self.warning(
            "the disk was full, and deleted records of \(String.listing(names)) were dropped early;"
                + " an undo lacks them unless another replica has them"
        )
    }

    private static func warning(_ message: String) -> NodeCondition {
        NodeCondition(severity: .warning, kind: ClusterHealth.endedEarlyKind, message: message)
    }
}
