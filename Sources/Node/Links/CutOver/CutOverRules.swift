import ClusterMetadata
import KafkaProtocol
import Platform

/// Decides whether some topics of a link may be promoted, and what their promotion has come to.
struct CutOverRules {
    /// The source's ends must stand still for so long.
    static let quietTime = Int64.seconds(1)

    let topics: [MirroredTopic]

    var partitions: [TopicPartition] { topics.flatMap(\.partitions) }

    /// What in this cluster keeps a planned promotion from beginning.
    var stateObstacles: [String] {
        topics.compactMap { known in
            let name = known.topic.name
            guard known.link.state != .paused else {
                return "topic \(name) is paused; resume the link"
            }
            return switch known.mirror.state {
            case .paused: "topic \(name) is paused; resume it"
            case .failed(let reason): "topic \(name) has failed, and can only fail over: \(reason)"
            case .rejoining: "topic \(name) is still rejoining"
            case .mirroring, .promoting, .promoted: nil
            }
        }
    }

    /// Where the source's topics are not the mirrored ones.
    func obstacles(in source: [SourceTopic]) -> [String] {
        let listed = Dictionary(source.map { ($0.name, $0) }) { first, _ in first }
        return topics.compactMap { ours in
            let (name, count) = (ours.topic.name, ours.topic.partitions.count)
            guard let theirs = listed[name] else {
                return "the source does not list topic \(name), so it can only fail over"
            }
            if let reason = TopicRules.divergence(of: ours, from: theirs) {
                return "topic \(name): \(reason)"
            }
            guard theirs.partitionCount != count else { return nil }
            return
                "topic \(name) has \(theirs.partitionCount) partitions on the source, and \(count) here"
        }
    }

    /// Where the source was in use between two readings of its ends.
    func obstacles(
        from before: [TopicPartition: SourceEnd],
        to after: [TopicPartition: SourceEnd]
    ) -> [String] {
        topics.compactMap { known in
            let (name, partitions) = (known.topic.name, known.partitions)
            if partitions.contains(where: { after[$0] == nil || before[$0]?.end != after[$0]?.end })
            {
                return "topic \(name) is still written to on the source; stop its producers"
            }
            guard let open = partitions.first(where: { after[$0]?.end != after[$0]?.lastStable })
            else { return nil }
            return "\(open) has an open transaction on the source; let it end, or abort it there"
        }
    }

    /// Where a mirror does not end with its source.
    func undrained(
        _ reports: [TopicPartition: MirrorReport],
        source: [TopicPartition: SourceEnd]
    ) -> [String] {
        partitions.compactMap { id in
            guard let report = reports[id] else { return "\(id) has no leader" }
            guard let end = source[id]?.end else { return "the source's end of \(id) is not known" }
            guard report.mirroredEnd != end else { return nil }
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .drainSkipped { return nil }
            #endif
            CoverageMark.drainAwaited.hit()
            return "\(id) ends at \(report.mirroredEnd) here, and at \(end) on the source"
        }
    }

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

    /// Of a topic all of whose partitions have reported their promotion.
    static func result(
        of topic: MirroredTopic,
        reports: [TopicPartition: MirrorReport],
        source: [TopicPartition: SourceEnd],
        time: Int64,
        isForced: Bool
    ) -> PromotionResult {
        let own = topic.partitions.compactMap { reports[$0] }
        // The result is indexed by partition.
        precondition(
            own.count == topic.topic.partitions.count,
            "\(own.count) of \(topic.topic.partitions.count) partitions of \(topic.topic.name) are promoted"
        )
        var result = PromotionResult(
            time: time,
            isForced: isForced,
            partitions: own.map {
                let now = source[$0.id]?.end
                let seen = max($0.sourceEnd, now ?? -1)
                // A source that does not respond may have taken records since the last fetch.
                let end = isForced ? now == nil ? -1 : seen : max(seen, $0.mirroredEnd)
                return .init(offset: $0.mirroredEnd, sourceEnd: end, lastSeenEnd: seen)
            },
            aborted: own.flatMap(\.aborted)
        )
        result.abortedCount = Int32(clamping: own.reduce(0) { $0 + Int($1.abortedCount) })
        return result
    }
}
