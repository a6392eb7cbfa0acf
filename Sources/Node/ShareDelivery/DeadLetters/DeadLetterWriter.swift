import Bytes
import ClusterMetadata
import Compression
import ControlPlane
import KafkaProtocol
import KafkaWire
import LogStorage
import NodeCore
import Partitions
import Platform

/// Settles the archiving records of one share group in one partition.
///
/// It works from the committed state, and settles a record only after its letter is committed. So a
/// letter may be written twice, and is never left out.
///
/// A hidden record is not settled: its letter would be empty, and an undo would bring back a record
/// that no group gets. It waits until its act is final or undone.
final class DeadLetterWriter: @unchecked Sendable {
    // Unchecked: confined to the partition's loop.
    private static let rangesPerRound = 4_096
    private static let readBytes = 1 << 20
    private static let retryInterval = Nanoseconds.milliseconds(200)
    private static let maxPreserved = 1_024
    private static let holdInterval = Nanoseconds.milliseconds(10)
    /// Longer than an election or a leadership move takes.
    private static let reportedAfter = Nanoseconds.seconds(5)

    private enum State {
        case idle
        case writing
        /// Every round has failed since that time, and the last one with `error`.
        case retrying(since: MonotonicTime, error: ShareError)
    }

    private unowned let owner: SharePartition
    private let context: ShareContext
    private var state = State.idle
    /// The unreadable batches whose bytes this topic has been given.
    private var preserved: (topic: String, batches: [Offset: String]) = ("", [:])

    init(of owner: SharePartition) {
        self.owner = owner
        context = owner.context
    }

    var isWriting: Bool { if case .idle = state { false } else { true } }

    /// Why letters have not been written for a while.
    var stallReason: String? {
        guard case .retrying(let since, let error) = state,
            context.loop.clock.monotonic - since > Self.reportedAfter
        else { return nil }
        return
            "the dead letters of share group \(owner.group.wireText.prefix(255).debugDescription)"
            + " in \(owner.partition.id) cannot be written, and their records stay unsettled: "
            + (error.message ?? error.code.name)
    }

    func start() {
        context.loop.preconditionInEventLoop()
        guard !isWriting, !owed().isEmpty else { return }
        state = .writing
        Task(executorPreference: context.loop) { [owner] in
            await self.run()
            withExtendedLifetime(owner) {}
        }
    }

    private func owed() -> [ShareUpdate] {
        guard let progress = owner.progress, progress.archivingCount > 0 else { return [] }
        let hidden = hiddenOffsets
        let gone = progress.ranges.archiving(in: 0..<hidden.lowerBound, limit: Self.rangesPerRound)
        guard gone.isEmpty else { return gone }
        return progress.archiving(from: hidden.upperBound, limit: Self.rangesPerRound)
    }

    /// The log no longer has the records below these, and shows those above.
    private var hiddenOffsets: Range<Offset> {
        let log = owner.partition.log
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .hiddenJobSettled {
            return log.visibleStartOffset..<log.visibleStartOffset
        }
        #endif
        return log.logStartOffset..<log.visibleStartOffset
    }

    private func run() async {
        while case let ranges = owed(), !ranges.isEmpty {
            do {
                let settled = try await archive(ranges)
                if !settled.isEmpty { try await commit(settled) }
                state = .writing
            } catch {
                CoverageMark.deadLettersRetried.hit()
                let since =
                    if case .retrying(let since, _) = state { since } else {
                        context.loop.clock.monotonic
                    }
                state = .retrying(since: since, error: error)
                // Each attempt may read and build a whole round.
                await context.loop.sleep(
                    for: (stallReason == nil ? 1 : 5) * Self.retryInterval
                )
            }
        }
        state = .idle
    }

    /// - Returns: The updates that settle the first of the records; none if it is hidden by now.
    private func archive(_ owed: [ShareUpdate]) async throws(ShareError) -> [ShareUpdate] {
        guard let sink = context.deadLetters else { throw ShareError(.notLeaderOrFollower) }
        var configuration = context.configurations[owner.group]
        if configuration.deadLetterTopic == nil {
            // This node's metadata may be older than the setting, and discarding is final.
            guard let image = try? await sink.metadata.linearizableImage() else {
                throw ShareError(.requestTimedOut, "the group's configuration cannot be read")
            }
            configuration = context.configurations.resolve(owner.group, in: image)
        }
        guard let topic = configuration.deadLetterTopic else {
            let hidden = hiddenOffsets
            return owed.prefix { !$0.offsets.overlaps(hidden) }.map {
                guard case .archiving(_, .expired) = $0.outcome else {
                    return ShareUpdate($0.offsets, .discarded)
                }
                return ShareUpdate($0.offsets, .expired)
            }
        }
        let source = owner.partition.id
        let ranges = try DeadLetterAccess(sink.metadata.authorizer).allowed(
            owed,
            of: owner.group,
            from: source.topic,
            to: topic
        )
        let target = try await sink.target(named: topic, forPartition: source.partition)
        let format = DeadLetter.Format(
            source: source,
            group: owner.group,
            target: topic,
            maxBytes: target.configuration.maxMessageBytes,
            compressor: Compressor(setting: target.configuration.compression),
            copiesRecords: configuration.copiesDeadLetters,
            copiesExpiredJobs: configuration.copiesExpiredJobs,
            timestamp: context.localNode.clusterClock.timestamp,
            maxBatchBytes: target.maxBatchBytes,
            isReadByOldReleases: context.localNode.published.current.featureLevel < .level4
        )
        let settled = try await write(ranges, format, to: target, through: sink)
        while context.archiveHold.isHeld {
            CoverageMark.deadLettersHeld.hit()
            await context.loop.sleep(for: Self.holdInterval)
        }
        return settled
    }

    /// One round; it throws only if nothing is written.
    private func write(
        _ ranges: [ShareUpdate],
        _ format: DeadLetter.Format,
        to target: DeadLetterSink.Target,
        through sink: DeadLetterSink
    ) async throws(ShareError) -> [ShareUpdate] {
        await sink.rounds.acquire()
        defer { sink.rounds.release() }
        guard owner.progress != nil else { throw ShareError(.notLeaderOrFollower) }
        if preserved.topic != target.topic || preserved.batches.count >= Self.maxPreserved {
            preserved = (target.topic, [:])
        }
        var settled: [ShareUpdate] = []
        for letters in try await letters(for: ranges, format) {
            do {
                if let batch = letters.batch { try await append(batch, to: target, through: sink) }
            } catch {
                if settled.isEmpty { throw error }
                break
            }
            settled += letters.settled
            preserved.batches.merge(letters.preserved) { $1 }
            sink.incidents.report(letters, format, on: context.loop)
        }
        return settled
    }

    private func append(
        _ batch: RecordBatch,
        to target: DeadLetterSink.Target,
        through sink: DeadLetterSink
    ) async throws(ShareError) {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .archivedBeforeLetter {
            Task(executorPreference: context.loop) { try? await sink.append(batch, to: target) }
            return
        }
        #endif
        try await sink.append(batch, to: target)
        CoverageMark.deadLettersWritten.hit()
    }

    private func letters(
        for ranges: [ShareUpdate],
        _ format: DeadLetter.Format
    ) async throws(ShareError) -> [DeadLetterBatch] {
        let first = ranges[0].offsets.lowerBound
        guard !hiddenOffsets.contains(first) else { return [] }
        var (end, batches) = (hiddenOffsets.lowerBound, [DataBatch]())
        if first >= end {
            let excerpt = try await context.read(
                owner.partition,
                from: first,
                maxBytes: Self.readBytes,
                committed: false
            )
            guard let excerpt else {
                throw ShareError(.requestTimedOut, "their records cannot be read")
            }
            (end, batches) = (excerpt.offsets.upperBound, excerpt.batches)
        }
        let covered = ranges.prefix { $0.offsets.lowerBound < end }.map {
            ShareUpdate($0.offsets.clamped(to: first..<end), $0.outcome)
        }
        return await context.codecWorker.run { [batches, preserved] in
            DeadLetterRound.batches(
                for: covered,
                from: batches,
                format,
                preserved: preserved.batches,
                decoder: $0
            )
        }
    }

    private func commit(_ updates: [ShareUpdate]) async throws(ShareError) {
        context.loop.preconditionInEventLoop()
        let error = await withUnsafeContinuation { continuation in
            owner.propose(updates) { continuation.resume(returning: $0) }
        }
        if let error { throw error }
    }
}
