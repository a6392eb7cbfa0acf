import ClusterMetadata
import KafkaClient
import KafkaProtocol
import Mirroring
import Platform

/// Replaces a mirror that lacks early records of its source, since a log grows only at its end.
///
/// The old copy is deleted in the same metadata entry, and stays as an act.
struct FreshCopy: Sendable {
    /// Bounds the traffic and the space that a source whose start keeps going back can cause.
    private static let maxKeptCopies = 3

    let old: MirroredTopic
    let reports: [TopicPartition: MirrorReport]
    let scope: ComparisonScope

    static func remedy(despite obstacle: String) -> String {
        "delete the topic here to have it copied anew; the link does not, because \(obstacle)"
    }

    /// Why the link must leave the decision to an operator.
    func obstacle() async -> String? {
        let image = scope.context.image
        if let refusal = MirroredTopics(image).obstacle(toReplacing: old) { return refusal }
        guard KeptTopics(image).all(formerlyNamed: old.topic.name).count < Self.maxKeptCopies else {
            return "\(Self.maxKeptCopies) earlier copies are still kept"
        }
        for partition in old.partitions {
            switch reports[partition]?.contents.redundancy ?? .unknown {
            case .redundant: continue
            case .hasOwnRecords: return "\(partition) has records that the source lacks"
            case .unknown: return "the source has not confirmed the records of \(partition) yet"
            }
        }
        let coordinators = LocalCoordinators(context: scope.context, link: scope.link)
        guard let hasOwnPositions = await coordinators.haveOwnPositions(in: old) else {
            return "some groups have no coordinator here yet"
        }
        return hasOwnPositions ? "a group that consumes it here would lose its positions" : nil
    }

    /// Returns a difference if the copy could not begin.
    func begin() async -> [Difference] {
        let name = old.topic.name
        guard old.mirror.state == .mirroring,
            let theirs = scope.sourceTopics.first(where: { $0.name == name })
        else { return [] }
        do {
            // A source that has just gone back to a backup also starts earlier.
            let ends = try await scope.source.ends(of: old.partitions)
            guard
                old.partitions.allSatisfy({
                    ends[$0]?.end ?? -1 >= reports[$0]?.mirroredEnd ?? .max
                })
            else { return [] }
            let configs = try await TopicConfigs.ofNew([theirs], for: scope.link, at: scope.source)
            let refusals = try await TopicFollowing.add(
                [(theirs, try configs[0].get())],
                to: scope.link,
                replacing: old.topic.id,
                in: scope.context
            )
            guard refusals.isEmpty else { return refusals }
        } catch {
            let detail = "topic \(name) cannot be copied anew now: \(message(of: error))"
            return [Difference(.records, name, .loses, .waiting, detail)]
        }
        CoverageMark.mirrorCopiedAnew.hit()
        scope.context.log.warning(
            "a topic is copied anew, because its source has earlier records; the old copy is deleted",
            ["link": scope.link.name, "topic": name, "see": "chronik undo list"]
        )
        return []
    }
}
