import KafkaWire
import Platform

/// Finds the topics that exist only for an act that is not being purged.
struct KeptTopicIndex: Sendable {
    /// The deleted topics that are kept, by their last name.
    private(set) var byName = PersistentMap<String, [KafkaUUID]>()
    /// Maps the id of an uncompacted copy to the id of the topic that it follows.
    private(set) var copySources = PersistentMap<KafkaUUID, KafkaUUID>()

    mutating func set(_ act: UndoAct, isPresent: Bool) {
        switch act.kind {
        case .topicDeletion:
            var ids = byName[act.topic] ?? []
            if isPresent {
                ids.append(act.topicID)
            } else if let index = ids.firstIndex(of: act.topicID) {
                ids.remove(at: index)
            }
            byName[act.topic] = ids.isEmpty ? nil : ids
        case .compaction(_, let copy): copySources[copy] = isPresent ? act.topicID : nil
        case .recordDeletion, .mirrorStart, .retention, .tableDeletion: return
        }
    }
}
