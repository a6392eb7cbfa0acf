import ClusterMetadata
import KafkaProtocol
import Platform

/// Reads the reports of a step that the partitions of some topics have taken.
struct CutOverRules {
    let topics: [MirroredTopic]

    /// Why partitions have yet to take a step, and the topics that differ from the source.
    func unfinished(
        _ reports: [TopicPartition: MirrorReport]
    ) -> (pending: [String], differing: [(topic: MirroredTopic, reason: String)]) {
        var (pending, differing): ([String], [(topic: MirroredTopic, reason: String)]) = ([], [])
        for topic in topics {
            var difference: String?
            for id in topic.partitions {
                switch reports[id]?.outcome ?? .pending("it has no leader") {
                case .done: continue
                case .pending(let reason): pending.append("\(id): \(reason)")
                case .differs(let reason): difference = difference ?? "\(id) \(reason)"
                }
            }
            if let difference { differing.append((topic, difference)) }
        }
        return (pending, differing)
    }

    /// Returns the result for a topic all of whose partitions have reported their promotion.
    static func result(
        of topic: MirroredTopic,
        reports: [TopicPartition: MirrorReport],
        source: [TopicPartition: SourceEnd],
        missing: Int64 = 0,
        unknownStarts: Set<TopicPartition> = [],
        time: WallTime,
        isForced: Bool,
        level: FeatureLevel = .level5
    ) -> PromotionResult {
        let own = topic.partitions.compactMap { reports[$0] }
        // The result is indexed by partition.
        precondition(
            own.count == topic.topic.partitions.count,
            "\(own.count) of \(topic.topic.partitions.count) partitions of \(topic.topic.name) are promoted"
        )
        // A count that cannot be stored makes the loss unknown.
        let isStored = missing == 0 || level >= .level5
        var result = PromotionResult(
            time: time,
            isForced: isForced,
            partitions: own.map {
                let now = source[$0.id]?.end
                let seen = max($0.sourceEnd, now ?? -1)
                // A source that does not respond may have taken records since the last fetch.
                let isUnknown = now == nil || unknownStarts.contains($0.id)
                let end = isForced ? isUnknown ? -1 : seen : max(seen, $0.mirroredEnd)
                return .init(
                    offset: $0.mirroredEnd,
                    sourceEnd: isStored ? end : -1,
                    lastSeenEnd: seen
                )
            },
            aborted: own.flatMap(\.aborted)
        )
        result.abortedCount = Int32(clamping: own.reduce(0) { $0 + Int($1.abortedCount) })
        if isStored { result.missing = missing }
        return result
    }
}
