import ClusterMetadata
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import ShareDelivery

/// Lists the state that a cluster restored from a point lacks.
struct RestoreDifferences {
    private static let namedObjects = 10

    let cluster: SavedCluster
    let users: SavedUsers.Contents
    let missingObjects: [String]

    var all: [Difference] {
        let time = "after " + UTCText.iso8601(milliseconds: cluster.point.time.rawValue)
        let general: [Difference] = StateKind.allCases.compactMap { kind in
            switch kind.outcome(of: .restore) {
            case .carried: nil
            case .partly: kind.lostChanges(time)
            case .named(let detail):
                Difference(kind, Difference.wholeKind, .differs, .decision, detail)
            }
        }
        return records + skips + lostUsers + links + general
    }

    private var records: [Difference] {
        var found = cluster.point.topics.filter { !$0.isTiered }.map { topic in
            let kind: StateKind =
                cluster.image.topic(topic.id)?.holdsSchemas == true ? .schemas : .records
            let which = topic.byteCount == 0 ? "its records" : "the records after its last upload"
            return Difference(
                kind,
                topic.name,
                .loses,
                .decision,
                "\(topic.name) returns without \(which)"
            )
        }
        found += KeptTopics(cluster.image).all.map(cluster.image.undo.description(ofKept:)).sorted()
            .map {
                Difference(
                    .topic,
                    Difference.wholeKind,
                    .loses,
                    .decision,
                    "the \($0) is kept for undo, and is not restored",
                    remedy: "a point from before the act has its records"
                )
            }
        found += hiddenRecords
        guard !missingObjects.isEmpty else { return found }
        let detail =
            "the store lacks \(missingObjects.count) of the point's objects, so fetches of their"
            + " records will fail: "
            + missingObjects.prefix(Self.namedObjects).joined(separator: ", ")
            + (missingObjects.count > Self.namedObjects ? ", ..." : "")
        return found + [Difference(.records, Difference.wholeKind, .loses, .decision, detail)]
    }

    /// A point has a log from the start that clients saw, and a restored cluster has no acts.
    private var hiddenRecords: [Difference] {
        cluster.image.allTopics.compactMap { topic in
            let acts = cluster.image.undo.acts(of: topic.id).filter {
                $0.movesStart && !$0.isPurging
            }
            guard let first = acts.first?.id else { return nil }
            let which =
                acts.count == 1 ? "act \(first)" : "\(acts.count) acts, from act \(first) on"
            return Difference(
                .records,
                topic.name,
                .loses,
                .decision,
                "the deleted records of \(topic.name) that are kept for undo (\(which)) are not restored",
                remedy: "a point from before act \(first) has them, if the topic was tiered"
            )
        }
    }

    /// The groups that had yet to process records which are not restored.
    private var skips: [Difference] {
        var topics: [StateKind: [String: Set<String>]] = [:]
        let untiered = Set(cluster.point.topics.filter { !$0.isTiered }.map(\.name))
        func note(_ kind: StateKind, _ group: String, at offset: Offset, in id: TopicPartition) {
            guard untiered.contains(id.topic), let topic = cluster.image.topic(id.topic),
                let log = cluster.manifest(ofTopic: topic.id, index: id.partition),
                offset >= 0, offset < log.offsets.upperBound
            else { return }
            topics[kind, default: [:]][group, default: []].insert(id.topic)
        }
        for group in cluster.groups.values.joined() {
            for saved in group.offsets {
                let id = TopicPartition(topic: saved.topic, partition: saved.partition)
                note(.positions, group.id, at: saved.offset, in: id)
            }
        }
        var unreadable: Set<String> = []
        for topic in untiered.compactMap(cluster.image.topic) {
            for index in topic.partitions.map(\.index) {
                var features = cluster.manifest(ofTopic: topic.id, index: index)?.state.features
                do { try features?.open([ShareTable.self]) } catch { unreadable.insert(topic.name) }
                for (group, progress) in features?[ShareTable.self].groups ?? [:] {
                    let id = TopicPartition(topic: topic.name, partition: index)
                    note(.deliveryState, group, at: progress.start, in: id)
                }
            }
        }
        let known = topics.flatMap { kind, groups in
            groups.sorted { $0.key < $1.key }.map { group, topics in
                let names = topics.sorted().joined(separator: ", ")
                let detail = "group \(group) skips the records of \(names) that are not restored"
                return Difference(kind, group, .skips, .decision, detail)
            }
        }
        guard !unreadable.isEmpty else { return known }
        let unknown = Difference(
            .deliveryState,
            Difference.wholeKind,
            .skips,
            .decision,
            "the state of the share groups in \(unreadable.sorted().joined(separator: ", ")) cannot"
                + " be read, so any of them may skip records that are not restored",
            remedy: "restore with the release that wrote the point, or from another point"
        )
        return known + [unknown]
    }

    private var lostUsers: [Difference] {
        let (detail, remedy): (String, String)
        if users == .notSaved {
            detail =
                "the point was written without object.store.encryption.key.file, so it has no users"
            remedy = "create them again, starting with bootstrap.user.file"
        } else if users == .needsKey, cluster.users.count > 0 {
            detail = "the point's users are encrypted and will be left out"
            remedy =
                "to restore them, run this command and the nodes with object.store.encryption.key.file"
        } else {
            return []
        }
        return [Difference(.user, Difference.wholeKind, .loses, .decision, detail, remedy: remedy)]
    }

    private var links: [Difference] {
        cluster.image.links.all.filter { $0.state == .active }.map {
            Difference(
                .link,
                $0.name,
                .differs,
                .decision,
                "link \($0.name) is paused, since the restore may be a rehearsal",
                remedy: "run `chronik link resume \($0.name)`"
            )
        }
    }
}
