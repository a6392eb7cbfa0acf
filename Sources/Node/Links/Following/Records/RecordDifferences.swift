import ClusterMetadata
import KafkaProtocol
import Mirroring
import Platform

/// Names where the records of some topics are not the source's, or may not stay so.
struct RecordDifferences {
    typealias Ends = [TopicPartition: SourceEnd]

    let topics: [MirroredTopic]

    var partitions: [TopicPartition] { topics.flatMap(\.partitions) }

    /// The topics that are not being copied.
    var stopped: [Difference] {
        topics.filter { !$0.mirror.isCommitted }.compactMap { known in
            let name = known.topic.name
            let found: (state: String, remedy: String)? =
                switch known.mirror.state {
                case .failed(let failure):
                    ("has failed: \(failure.reason)", "resume it, fail it over, or delete it here")
                case _ where known.link.state == .paused: ("is paused", "resume the link")
                case .paused: ("is paused", "resume it")
                case .rejoining: ("is still rejoining", "wait until it is mirrored")
                case .mirroring, .promoting, .promoted: nil
                }
            return found.map {
                let detail = "topic \(name) \($0.state)"
                return Difference(.records, name, .loses, .failover, detail, remedy: $0.remedy)
            }
        }
    }

    /// Where a mirror does not end with its source.
    func behind(_ reports: [TopicPartition: MirrorReport], source: Ends) -> [Difference] {
        perTopic(.records, .waiting) { id in
            guard let report = reports[id] else { return "\(id) has no leader" }
            guard let end = source[id]?.end else { return "the source's end of \(id) is not known" }
            guard !report.isBeingVerified else { return "\(id) is being compared with the source" }
            guard report.mirroredEnd != end else { return nil }
            return "\(id) ends at \(report.mirroredEnd) here, and at \(end) on the source"
        }
    }

    /// Where the source has deleted records that a mirror still shows, without the mirror's knowing.
    func unseenDeletions(
        _ reports: [TopicPartition: MirrorReport],
        sourceStarts: [TopicPartition: Offset]
    ) -> [Difference] {
        perTopic(.records, .waiting, effect: .differs) { id in
            guard let report = reports[id], let start = sourceStarts[id],
                max(report.start, report.sourceStart) < start
            else { return nil }
            return "\(id) starts at \(report.start) here, and at \(start) on the source"
        }
    }

    /// Where a mirror has records that the source has lost from its cache.
    func lostAtSource(_ reports: [TopicPartition: MirrorReport]) -> [Difference] {
        perTopic(.records, .decision, effect: .differs) { id in
            guard let lost = reports[id]?.contents.lostAtSource, !lost.isEmpty else { return nil }
            return "\(id) keeps \(lost.text), which the source has lost from its write cache and"
                + " does not get back in a switch"
        }
    }

    /// Where a mirror was compacted under a policy that has ended; each side compacts at its own time.
    func compactedEarlier(_ reports: [TopicPartition: MirrorReport]) -> [Difference] {
        let ended = topics.filter {
            $0.topic.configs["cleanup.policy"]?.split(separator: ",").contains("compact") == false
        }
        let remedy = "compare it with `chronik link verify`, or delete the topic here and resume it"
        // It has an id of its own, so that accepting it accepts no other loss of the topic.
        return Self(topics: ended).perTopic(.records, .decision, "/compaction", remedy: remedy) {
            id in
            guard let report = reports[id], report.contents.compactedBefore > report.start else {
                return nil
            }
            return
                "\(id) was compacted here before offset \(report.contents.compactedBefore), and may"
                + " lack records that the source still has"
        }
    }

    /// Where the source was in use between two readings of its ends.
    func writes(from before: Ends, to after: Ends) -> [Difference] {
        perTopic(.records, .waiting, remedy: "stop its producers") { id in
            guard let first = before[id], let second = after[id] else {
                return "the source's end of \(id) is not known"
            }
            // The last stable offset is read after the end.
            guard first.end != second.end || second.lastStable > second.end else { return nil }
            return "topic \(id.topic) is still written to on the source"
        }
    }

    /// No producer can go on with a transaction in another cluster.
    func openTransactions(at ends: Ends) -> [Difference] {
        perTopic(.producers, .waiting, remedy: "let it end, or abort it there") { id in
            guard let found = ends[id], found.lastStable < found.end else { return nil }
            return "\(id) has an open transaction on the source"
        }
    }

    /// The promoted topics to which the source has added more than their promotion has reported.
    func writesSincePromotion(at ends: Ends) -> [Difference] {
        topics.compactMap { known in
            guard case .promoted(let result) = known.mirror.state,
                zip(known.partitions, result.partitions).contains(where: { id, promoted in
                    ends[id]?.end ?? -1 > max(promoted.offset, promoted.sourceEnd)
                })
            else { return nil }
            return Difference(
                .records,
                known.topic.name,
                .loses,
                .decision,
                "the source has records of topic \(known.topic.name) from beyond its promotion",
                remedy: "to have them, delete the topic here and resume it"
            )
        }
    }

    /// Returns what a failover would lose, according to the mirrors' last contact with the source.
    func atFailover(_ reports: [TopicPartition: MirrorReport]) -> [Difference] {
        topics.flatMap { known in
            let (name, own) = (known.topic.name, known.partitions.compactMap { reports[$0] })
            let lag = own.map { max(0, $0.sourceEnd) - $0.mirroredEnd }.saturatedSum
            let open = own.map { Int64($0.openTransactions) }.saturatedSum
            let found: [(count: Int64, kind: StateKind, detail: String)] = [
                (lag, .records, "topic \(name) lacks at least \(lag) offsets of the source"),
                (open, .producers, "topic \(name) has \(open) open transactions to abort"),
            ]
            return found.filter { $0.count > 0 }.map {
                Difference($0.kind, name, .loses, .waiting, $0.detail)
            }
        }
    }

    /// One for each topic, from the first of its partitions that has a `reason`.
    private func perTopic(
        _ kind: StateKind,
        _ resolution: Difference.Resolution,
        _ suffix: String = "",
        effect: Difference.Effect = .loses,
        remedy: String = "",
        reason: (TopicPartition) -> String?
    ) -> [Difference] {
        topics.compactMap { known in
            for id in known.partitions {
                guard let detail = reason(id) else { continue }
                let name = id.topic + suffix
                return Difference(kind, name, effect, resolution, detail, remedy: remedy)
            }
            return nil
        }
    }
}
