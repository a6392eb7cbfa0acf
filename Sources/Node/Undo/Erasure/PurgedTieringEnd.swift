import ClusterMetadata
import KafkaWire
import LogStorage
import NodeCore
import Platform

/// The deletion that the purge of an end of tiering awaits.
///
/// The act may have hidden nothing, as in a mirror or in a partition that had no leader. Its records
/// are then deleted by the partition's leader, once no later act may keep any of them.
struct PurgedTieringEnd: Sendable {
    let topicID: KafkaUUID
    let published: PublishedImage

    /// Why the log still has records that the end of tiering deletes; `nil` if it has none.
    func obstacle(in log: PartitionLog) -> String? {
        let image = published.current
        guard var kept = image.storedTopic(topicID).flatMap(TieringEndRules(image).tieringEnd)
        else { return nil }
        let later = image.undo.acts(of: topicID).filter { $0.movesStart && !$0.isPurging }
        // What a later act takes by lowering the local retention is not purged.
        if let previous = later.first(where: \.endsTiering)?.previousValues {
            func limit(_ key: String) -> Int64 {
                previous.first { $0.key == key }.flatMap { Int64($0.value) } ?? -1
            }
            kept = RetentionLimits(
                bytes: limit("local.retention.bytes"),
                milliseconds: Milliseconds(limit("local.retention.ms"))
            )
        }
        guard let start = log.remote.start,
            let due = log.startAfterTiering(bytes: kept.bytes, milliseconds: kept.milliseconds),
            due > start
        else { return nil }
        return later.last.map {
            "keeps the records below offset \(due) while the later act \($0.id) can be undone;"
                + " purge that act too, or wait until it is final"
        } ?? "has not deleted the records yet"
    }
}
