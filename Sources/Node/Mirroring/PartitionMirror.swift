import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import KafkaWire
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Copies one mirrored partition during one term of its leader; confined to the partition's loop.
final class PartitionMirror: @unchecked Sendable {
    // Unchecked: confined to the partition's loop.
    /// As at the source; the partition itself gets another name when its topic is deleted.
    let id: TopicPartition
    let writer: MirrorWriter
    let start: StartFollower
    private(set) var topic: MirrorConfiguration
    private(set) var source = SourceView()
    private let clock: any Clock
    private var meter: CopyMeter

    init(_ partition: Partition, topic: MirrorConfiguration, epoch: Int32, on shard: PartitionShard)
    {
        id = partition.id
        self.topic = topic
        clock = shard.loop.clock
        writer = MirrorWriter(partition, linkID: topic.linkID, epoch: epoch, clock: clock)
        start = StartFollower(writer, on: shard)
        meter = CopyMeter(at: clock.monotonicNanoseconds)
        if partition.log.mirror?.stage == .copying { CoverageMark.mirrorResumed.hit() }
    }

    func configure(_ new: MirrorConfiguration) {
        if new.linkID != topic.linkID {
            (source, writer.linkID) = (SourceView(), new.linkID)
            start.forgetSource()
        }
        // A topic that is resumed is tried again.
        if topic.state == .stopped, new.state == .mirroring { source.forgetFailure() }
        topic = new
    }

    // MARK: Position

    var partition: Partition { writer.partition }

    var end: Int64 { writer.end }

    var hasBegun: Bool { writer.hasBegun }

    private var log: PartitionLog { partition.log }

    private var checkpoint: MirrorCheckpoint? { writer.checkpoint }

    var wantsRecords: Bool {
        (topic.state == .mirroring || topic.state == .draining) && source.failure == nil
            && !writer.awaitsFollow && checkpoint?.promotion == nil && writer.leads
    }

    /// `nil` until the source has said where the copy begins.
    var position: SourcePosition? {
        let (checkpoint, end) = (checkpoint, end)
        guard let origin = checkpoint?.origin ?? source.origin else { return nil }
        return SourcePosition(
            partition: id,
            topicID: topic.sourceTopicID,
            offset: max(end, origin),
            lastEpoch: checkpoint?.sourceEpoch ?? -1,
            leaderEpoch: source.leaderEpoch
        )
    }

    var status: MirrorStatus {
        let phase: MirrorStatus.Phase =
            if partition.log.mirror?.isPromoted == true && hasBegun {
                .promoted
            } else if writer.awaitsFollow {
                topic.state == .promoted ? .promoted : .awaitingFollow
            } else if wantsRecords { hasBegun ? .copying : .starting } else { .stopped }
        var status = MirrorStatus(
            partition: id,
            topicID: partition.topicID,
            linkID: topic.linkID,
            phase: phase
        )
        status.logStart = log.visibleStartOffset.rawValue
        status.logEnd = log.logEndOffset.rawValue
        status.lastStable = log.lastStableOffset.rawValue
        status.openTransactions = log.producers.transactions.open.count
        status.highestProducerID = writer.highestProducerID
        status.promotedAt = checkpoint?.promotion?.offset
        source.report(to: &status)
        if !wantsRecords { status.delay = nil }
        meter.report(to: &status, at: clock.monotonicNanoseconds)
        return status
    }

    // MARK: Copying

    /// Why the intake's batches must not be appended, although each is well-formed.
    func objection(to intake: MirrorIntake) -> MirrorFailure? {
        // A restored source that has none of our records may still end exactly where we do.
        if start.isRestored(leaderEpoch: source.leaderEpoch), writer.start < end,
            source.fetchedStart >= end
        {
            return MirrorFailure(
                .restored,
                "the source was restored from a recovery point without offsets \(writer.start) to"
                    + " \(end - 1), so this may be their only copy; a failover keeps them"
            )
        }
        let open = log.producers.transactions.open.count
        if open > TransactionState.maxOpen {
            return MirrorFailure(
                .unsupported,
                "\(open) transactions are open; the limit is \(TransactionState.maxOpen)"
            )
        }
        guard let removed = intake.firstRemoved, let checkpoint,
            let limit = partition.configuration.compaction?.deleteRetentionMilliseconds,
            case let behind = clock.wallMilliseconds - max(checkpoint.completeAt, source.completeAt),
            behind > limit
        else { return nil }
        return MirrorFailure(
            .compacted,
            "the source has compacted records from offset \(removed) on, and the link was behind"
                + " for \(behind) ms, longer than delete.retention.ms (\(limit)), so tombstones or"
                + " transaction markers may be missing"
        )
    }

    /// Proposes the batches of a fetch that was sent at `time`, in milliseconds since 1970.
    ///
    /// Unless it throws, `done` is called once they are committed or the term is over.
    func append(
        _ intake: MirrorIntake,
        fetchedAt time: Int64,
        done: @escaping () -> Void
    ) throws(RaftError) {
        guard let first = position?.offset else { preconditionFailure("a fetch without a start") }
        precondition(
            checkpoint?.promotion == nil,
            "\(partition.id) copies \(first) after its promotion"
        )
        // While a partition waits for its first turn, the source's start may still move.
        guard hasBegun || !intake.batches.isEmpty || intake.reachesEnd else { return done() }
        if !hasBegun, first > 0 { CoverageMark.mirrorBeganLate.hit() }
        if intake.firstRemoved != nil { CoverageMark.mirrorCopiedCompacted.hit() }
        var current =
            checkpoint
            ?? MirrorCheckpoint(linkID: topic.linkID, origin: first, start: first, completeAt: time)
        // Before the batches: if only some are committed, this epoch still covers the log's end.
        current.sourceEpoch = intake.lastEpoch ?? current.sourceEpoch
        try writer.save(current)
        guard !intake.batches.isEmpty else { return done() }
        var bytes = 0
        defer {
            meter.add(bytes: bytes, offsets: max(0, end - first), at: clock.monotonicNanoseconds)
        }
        for (index, batch) in intake.batches.enumerated() {
            #if CHRONIK_PLANT
            var batch = batch
            if PlantedMistake.inForce == .abortMarkerNotCopied,
                TransactionMarker(batch)?.outcome == .abort
            {
                batch = .gap(batch.baseOffset..<batch.nextOffset, leaderEpoch: .none)
            }
            #endif
            try writer.propose(batch, done: index == intake.batches.count - 1 ? done : nil)
            bytes += batch.bytes.count
            if !batch.isControl {
                partition.traffic.produced(records: batch.recordCount, bytes: batch.bytes.count)
            }
        }
    }

    /// The source has answered a fetch that was sent at `time`.
    func heard(at time: Int64) {
        source.heard(at: time, logEnd: end)
        followStart()
        guard var current = checkpoint,
            let limit = partition.configuration.compaction?.deleteRetentionMilliseconds,
            source.completeAt - current.completeAt > max(limit / 8, 1_000)
        else { return }
        current.completeAt = source.completeAt
        // What is refused is proposed again after the next fetch.
        try? writer.save(current)
    }

    /// After a fetch that has shown the source to continue the log.
    func followStart() {
        start.follow(source.fetchedStart, sourceEnd: source.end, leaderEpoch: source.leaderEpoch)
    }
}
