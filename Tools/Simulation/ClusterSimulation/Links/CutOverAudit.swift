import Bytes
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import Platform
import Simulator

/// The content of one cluster while no client is active.
struct SiteContent: Sendable {
    var replicas: [TopicPartition: [SiteReader.Replica]] = [:]
    var positions: [SavedState.GroupOffset] = []

    var topicPartitions: [TopicPartition] { replicas.keys.sorted() }

    /// The highest log start among the replicas.
    func start(of partition: TopicPartition) -> Int64 {
        replicas[partition]?.map(\.log.offsets.lowerBound).max() ?? 0
    }

    func end(of partition: TopicPartition) -> Int64 {
        replicas[partition]?.first?.log.offsets.upperBound ?? 0
    }

    var events: [HistoryEvent.What] {
        topicPartitions.flatMap { partition in
            (replicas[partition] ?? []).map { node, log in
                let (low, high) = (log.offsets.lowerBound, log.offsets.upperBound)
                return .replica(node: node, partition, low: low, high: high, batches: log.batches)
            }
        }
    }

    /// A checker for each replica of `mirror`.
    func checkers(
        of partition: TopicPartition,
        in mirror: Self,
        _ plan: LinkPlan
    ) -> [MirrorChecker] {
        zip(replicas[partition] ?? [], mirror.replicas[partition] ?? []).map {
            MirrorChecker(
                source: $0.log,
                mirror: $1.log,
                isCompacted: plan.isCompacted(partition.topic)
            )
        }
    }
}

/// Judges a cut-over by what both clusters held after it, and by what their clients saw.
struct CutOverAudit {
    let plan: LinkPlan
    let source: SiteContent
    /// What the source held before a setback.
    var lostSource: SiteContent?
    /// The target's content before its own clients began.
    let target: SiteContent
    let topics: [PromotedTopic]

    var isPlanned: Bool { !topics.contains(where: \.result.isForced) }

    /// Whether the target goes on as if it were the cluster that the source's clients knew.
    var isSeamless: Bool { isPlanned && lostSource == nil }

    /// The offsets below which the target's records are mirrored ones.
    var ends: [TopicPartition: Int64] {
        Dictionary(
            uniqueKeysWithValues: partitions.map { ($0.topicPartition, $0.promotion.offset) }
        )
    }

    private var partitions: [(topicPartition: TopicPartition, promotion: MirrorChecker.Promotion)] {
        topics.flatMap(\.partitions)
    }

    func promotionOffset(of partition: TopicPartition) -> Int64? {
        partitions.first { $0.topicPartition == partition }?.promotion.offset
    }

    private var movedPositions: [SavedState.GroupOffset] {
        target.positions.filter { plan.movingGroups.contains($0.group) }
    }

    // MARK: The promotion

    func checkPromotions() -> [HistoryViolation] {
        var found: [HistoryViolation] = []
        for (partition, promotion) in partitions {
            if let lostSource, promotion.isForced {
                let (old, new) = (lostSource, source)
                for (first, second) in zip(
                    old.checkers(of: partition, in: target, plan),
                    new.checkers(of: partition, in: target, plan)
                ) {
                    found += first.checkOneHistory(below: promotion.offset, or: second)
                }
                continue
            }
            let knowsEnd = !promotion.isForced || plan.cutOver == .failoverFromIdle
            for checker in source.checkers(of: partition, in: target, plan) {
                found += checker.check(promotion, knowsSourceEnd: knowsEnd)
            }
            let start = target.start(of: partition)
            if start > max(source.start(of: partition), lostSource?.start(of: partition) ?? 0),
                !plan.hasRetention(partition.topic)
            {
                found.append(
                    .init(.mirrorDiffers, "\(partition) starts at \(start), after its source")
                )
            }
        }
        for partition in source.topicPartitions
        where isPlanned && promotionOffset(of: partition) == nil {
            found.append(.init(.wrongPromotion, "\(partition) was left behind"))
        }
        return found
    }

    /// The status counts as lost what the promotions have left on the source.
    func check(status: JSONValue) -> [HistoryViolation] {
        topics.compactMap { topic in
            let shown = status["topics"]?.arrayValue?
                .first { $0["name"]?.stringValue == topic.topic.name }?["promotion"]?["lost"]
            let lost = topic.partitions.reduce(0) {
                $0 + source.end(of: $1.topicPartition) - $1.promotion.offset
            }
            guard lostSource == nil || !topic.result.isForced else { return nil }
            let isExact = !topic.result.isForced || plan.cutOver == .failoverFromIdle
            let reported = shown?.integerValue
            guard isExact ? reported != lost : reported ?? 0 > lost else { return nil }
            let what = "\(topic.topic.name) has lost \(lost) offsets, not \(shown?.text ?? "none")"
            return HistoryViolation(.wrongPromotion, what)
        }
    }

    /// A topic fails only if the source has deleted or compacted what the link lacked, or gone back.
    func check(failures: [String: TopicFailure]) -> [HistoryViolation] {
        guard lostSource == nil else { return [] }
        return failures.sorted { $0.key < $1.key }.compactMap { topic, failure in
            let hasExpired = partitions.contains {
                $0.topicPartition.topic == topic
                    && source.start(of: $0.topicPartition) > $0.promotion.offset
            }
            let isReal =
                switch failure.cause {
                case .compacted: plan.isCompacted(topic)
                case .expired: hasExpired
                case .recreated, .other: false
                }
            guard !isReal || !plan.mayOutrun else { return nil }
            let what = "\(topic) has failed without cause: \(failure.reason)"
            return HistoryViolation(.wrongResponse, what)
        }
    }

    func checkPositions(after history: [HistoryEvent]) -> [HistoryViolation] {
        let consumed = source.positions.filter { plan.movingGroups.contains($0.group) }
        // A restore moves a position up to its log's start.
        let moved = movedPositions.filter {
            lostSource == nil || $0.offset > source.start(of: $0.topicPartition)
        }
        return PositionLedger.checkSkips(moved, after: history)
            + (isPlanned ? PositionLedger.checkRepeats(movedPositions, of: consumed) : [])
    }

    /// The applications' outputs are on the target for all input below their positions.
    func checkInputs(
        of history: [HistoryEvent],
        blindDeletions: [TopicPartition: Int64]
    ) -> [HistoryViolation] {
        guard !isSeamless else { return [] }
        let old = lostSource ?? source
        if ends.contains(where: { $0.value < old.end(of: $0.key) }) {
            CoverageMark.inputsChecked.hit()
        }
        // Retention, a setback and an overtaken copy may lose anything below the source's start.
        let starts = old.topicPartitions.map { ($0, max(old.start(of: $0), target.start(of: $0))) }
        let mayLoseAny = plan.mayOutrun || lostSource != nil
        return FailoverChecker.checkInputs(
            ending(history, with: old),
            // A group cannot read below the mirror's start.
            positions: movedPositions.map {
                .init(
                    group: $0.group,
                    $0.topicPartition,
                    offset: max($0.offset, target.start(of: $0.topicPartition))
                )
            },
            logs: target.topicPartitions.flatMap { target.replicas[$0] ?? [] }.map(\.log),
            ends: ends,
            lostInput: mayLoseAny ? Dictionary(uniqueKeysWithValues: starts) : blindDeletions
        )
    }

    /// The ids that the target must not give to a producer.
    var mirroredProducers: [Int64] {
        let batches = target.replicas.values.joined().flatMap(\.log.batches)
        return Set(batches.map { RecordBatch(committed: $0).producerID }).filter { $0 >= 0 }
            .sorted()
    }

    // MARK: Histories

    /// What the target's history continues.
    ///
    /// After a planned promotion that is the source's, as if both were one cluster. After a
    /// failover it is what was mirrored, as after a restore.
    func prehistory(of sourceHistory: [HistoryEvent]) -> [HistoryEvent] {
        guard !isSeamless else { return sourceHistory }
        let logs = partitions.filter { !plan.unrecordedTopics.contains($0.topicPartition.topic) }
            .map {
                mirroredLog(of: $0.topicPartition, below: $0.promotion.offset)
            }
        let compacted = Set(topics.map(\.topic.name).filter(plan.isCompacted))
        let state = SavedState(name: "", requestedAt: 0, writtenAt: 0, logs: logs, offsets: [])
        let commits = movedPositions.flatMap {
            let isTransactional = plan.transactionalGroups.contains($0.group)
            return RestoredHistory.commit($0.offset, like: $0, inTransaction: isTransactional)
        }
        return
            (RestoredHistory.events(of: state, compacted: compacted, transactional: []) + commits)
            .map { HistoryEvent(time: 0, $0) }
    }

    /// Each batch from the replica that has cleaned it least.
    private func mirroredLog(of partition: TopicPartition, below end: Int64) -> SavedState.Log {
        let logs = (target.replicas[partition] ?? []).map(\.log)
        var fullest: [Int64: RecordBatch] = [:]
        for batch in logs.flatMap(\.batches).map({ RecordBatch(committed: $0) }) {
            let base = batch.baseOffset.rawValue
            if base < end, batch.recordCount > fullest[base]?.recordCount ?? 0 {
                fullest[base] = batch
            }
        }
        let start = logs.map(\.offsets.lowerBound).reduce(end, min)
        let batches = fullest.sorted { $0.key < $1.key }.map(\.value.bytes)
        return SavedState.Log(partition, offsets: start..<end, batches: batches)
    }

    /// Checks a history that ends with this content.
    func check(_ history: [HistoryEvent], endingWith content: SiteContent) -> [HistoryViolation] {
        HistoryChecker.check(ending(history, with: content))
    }

    func ending(_ history: [HistoryEvent], with content: SiteContent) -> [HistoryEvent] {
        // A mirror's tombstones may have aged on the source, so no delay is guaranteed.
        let delays = HistoryEvent.CompactionDelays(minLag: 0, deleteRetention: 0)
        let compacted = plan.firstTopics.filter(plan.isCompacted)
            .map { HistoryEvent.What.compacted(topic: $0, delays) }
        let now = plan.simulation.clock.monotonicNanoseconds
        return history + (compacted + content.events).map { HistoryEvent(time: now, $0) }
    }
}

extension HistoryEvent {
    var isOfMirrorConsumer: Bool {
        switch what {
        case .assign(let process, _, _), .poll(let process, _, _): process == MirrorWatcher.consumer
        default: false
        }
    }
}

extension [HistoryEvent] {
    /// By time; the events of each keep their order.
    func merged(with other: [HistoryEvent]) -> [HistoryEvent] {
        var (merged, rest) = ([HistoryEvent](), other[...])
        for event in self {
            while let next = rest.first, next.time < event.time {
                merged.append(rest.removeFirst())
            }
            merged.append(event)
        }
        return merged + rest
    }
}
