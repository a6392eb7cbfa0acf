import ClusterMetadata
import Coordinators
import KafkaProtocol
import Platform
import ShareDelivery

/// One share group in one mirrored partition, on both clusters.
struct QueuePartition: Sendable {
    let name: TopicPartition
    let id: SharePartitionID
    /// The offsets that the mirror holds.
    let offsets: Range<Offset>
    /// The source's state, within the mirror's end.
    let wanted: ShareProgress
    /// `nil` if the group has not started here.
    let local: ShareProgress?

    var agrees: Bool { local?.agrees(with: wanted, from: offsets.lowerBound) ?? false }

    /// How many jobs the source would deliver that this cluster would not; `nil` if that is
    /// unknown.
    var skipped: Int64? { local?.settledCount(aheadOf: wanted, from: offsets.lowerBound) }

    func replacing(wanted: ShareProgress) -> Self {
        Self(name: name, id: id, offsets: offsets, wanted: wanted, local: local)
    }

    func replacing(local: ShareProgress?) -> Self {
        Self(name: name, id: id, offsets: offsets, wanted: wanted, local: local)
    }

    /// Returns the state that may be imported if `safe` is the newest state whose ``SourceCut`` is
    /// reached.
    ///
    /// Without `safe` the state only goes back, and a group that is new here begins at the
    /// log's start.
    func target(safe: ShareProgress?) -> ShareProgress {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .deliveriesOutrunOutputs { return wanted }
        #endif
        return wanted.limited(to: safe ?? local ?? ShareProgress(start: offsets.lowerBound))
    }
}

/// Decides what a share group's state is to be here, and names what cannot follow.
struct DeliveryRules {
    let group: String
    let use: ShareGroupUse
    /// See ``DeliveryImporter/carriesWholeState``.
    let carriesWholeState: Bool

    private var subject: String { "share group \(group.quotedInput)" }

    /// The state for a mirror, or `nil` to leave it alone; `repeated` estimates what that forgets.
    func wanted(
        _ source: SourceDelivery?,
        _ report: MirrorReport
    ) -> (state: ShareProgress?, repeated: Int64) {
        let end = report.mirroredEnd
        switch source {
        case nil, .unreadable: return (nil, 0)
        case .subscribed:
            return (end == 0 && report.sourceEnd == 0 ? ShareProgress(start: 0) : nil, 0)
        case .start(let offset, let lag):
            let start = min(offset, end)
            let visible = end - min(max(start, report.start), end)
            return (ShareProgress(start: start), max(0, visible - max(0, lag)))
        case .whole(let whole):
            let progress = whole.restarted(in: 0, end: end)
            let start = ShareProgress(start: progress.firstUnsettled(from: min(report.start, end)))
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .settledRangesNotCarried { return (start, 0) }
            #endif
            guard !carriesWholeState else { return (progress, 0) }
            return (start, progress.settledCount(aheadOf: start, from: report.start))
        }
    }

    /// The partitions that an import can make agree, and the difference that all of them make.
    func compare(
        _ partitions: [QueuePartition]
    ) -> (due: [QueuePartition], differences: [Difference]) {
        var (due, used, rewound): ([QueuePartition], [QueuePartition], [QueuePartition]) = (
            [], [], []
        )
        for partition in partitions where !partition.agrees {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .shareRewindNotFollowed, partition.skipped ?? 0 > 0 {
                continue
            }
            #endif
            if use.subscribedTopics.contains(partition.name.topic) {
                used.append(partition)
            } else if !carriesWholeState, partition.skipped ?? 0 > 0 {
                rewound.append(partition)
            } else {
                due.append(partition)
            }
        }
        let differences = [
            difference(
                used,
                .decision,
                "has members here, so it",
                remedy: "stop them until the cut-over"
            ),
            difference(
                rewound,
                .decision,
                "has gone back on the source, and",
                remedy: Self.levelRemedy
            ),
            difference(due, .waiting, "", remedy: "a planned cut-over copies it first"),
        ]
        return (due, differences.compactMap { $0 })
    }

    private static let levelRemedy = "finalize feature level 4 on this cluster"

    private func difference(
        _ partitions: [QueuePartition],
        _ resolution: Difference.Resolution,
        _ cause: String,
        remedy: String
    ) -> Difference? {
        let skipping = partitions.first { $0.skipped != 0 }
        guard let shown = skipping ?? partitions.first else { return nil }
        let outcome =
            switch shown.skipped {
            case nil: "has no start offset here in \(shown.name)"
            case 0: "is behind its source in \(shown.name)"
            case let count?:
                "would skip \(count) jobs in \(shown.name) that its source has not settled"
            }
        let detail = [subject, cause, outcome].filter { !$0.isEmpty }.joined(separator: " ")
        return difference(skipping == nil ? .repeats : .skips, resolution, detail, remedy: remedy)
    }

    func repeating(_ count: Int64?) -> Difference {
        let jobs = count.map { "up to \($0) settled jobs" } ?? "settled jobs"
        let remedy =
            "let its workers finish on the source, or "
            + (carriesWholeState
                ? "grant the link ClusterAction on a Kafka source" : Self.levelRemedy)
        return difference(
            .repeats,
            .decision,
            "\(subject) may get \(jobs) again: only its start offsets follow",
            remedy: remedy
        )
    }

    func heldBack(_ holdUp: SourceCut.HoldUp) -> Difference {
        var held = difference(
            .repeats,
            holdUp.needsOperator ? .decision : .waiting,
            "\(subject) is held back until its outputs are mirrored: \(holdUp.detail)",
            remedy: holdUp.remedy
        )
        held.isHeldBack = true
        return held
    }

    func stillWorking(_ workers: String) -> Difference {
        difference(
            .repeats,
            .decision,
            "\(subject) has \(workers) on the source; what they settle after the cut-over is delivered again",
            remedy: "stop them first"
        )
    }

    func withoutStart(in partition: TopicPartition) -> Difference {
        difference(
            .differs,
            .decision,
            "the source has no start offset of \(subject) in \(partition), so"
                + " share.auto.offset.reset decides where it begins here",
            remedy: "reset its offsets on the source to choose"
        )
    }

    func onlyHere(in partition: TopicPartition) -> Difference {
        difference(
            .differs,
            .decision,
            "\(subject) has settled jobs of \(partition) here, and has no state there on the source",
            remedy: "if that was a trial, delete its offsets here"
        )
    }

    func notMirrored(_ count: Int64, in partition: TopicPartition) -> Difference {
        difference(
            .skips,
            .decision,
            "\(subject) has \(count) unsettled jobs in \(partition) that are older than the mirror's start",
            remedy: "let its workers finish them on the source"
        )
    }

    /// A mirror holds a queue's jobs only while it has their state, so not before the first import,
    /// and not between a reset at the source and its undo.
    func compacted(_ partition: QueuePartition, before end: Offset) -> Difference? {
        let start = partition.offsets.lowerBound
        let count = ShareProgress(start: max(start, end)).settledCount(
            aheadOf: partition.wanted,
            from: start
        )
        guard count > 0 else { return nil }
        return difference(
            .skips,
            .decision,
            "\(subject) has up to \(count) unsettled jobs in \(partition.name) that compaction may have removed here",
            remedy: "let its workers finish them on the source"
        )
    }

    func otherType() -> Difference {
        difference(
            .skips,
            .decision,
            "\(subject) does not follow, as a group of another type has its id here",
            remedy: "delete that group here"
        )
    }

    /// The source's settlements are not carried over until this is resolved, so it blocks a
    /// cut-over.
    func unknown(_ reason: String, isTransient: Bool = true) -> Difference {
        difference(
            .loses,
            isTransient ? .waiting : .decision,
            "\(subject) does not follow yet: \(reason)"
        )
    }

    func difference(
        _ effect: Difference.Effect,
        _ resolution: Difference.Resolution,
        _ detail: String,
        remedy: String = ""
    ) -> Difference {
        Difference(.deliveryState, group, effect, resolution, detail, remedy: remedy)
    }
}
