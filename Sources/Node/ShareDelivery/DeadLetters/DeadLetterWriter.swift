import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaWire
import LogStorage
import Partitions
import Platform

/// Settles the archiving records of one share group in one partition.
///
/// It works from the committed state, and settles a record only after its letter is committed. So a
/// letter may be written twice, and is never left out.
final class DeadLetterWriter: @unchecked Sendable {
    // Unchecked: confined to the partition's loop.
    private static let rangesPerRound = 4_096
    private static let readBytes = 1 << 20
    private static let retryInterval = Int64.milliseconds(200)
    private static let holdInterval = Int64.milliseconds(10)
    /// Elections and moves end sooner.
    private static let reportedAfter = Int64.seconds(5)

    private unowned let owner: SharePartition
    private let context: ShareContext
    private(set) var isWriting = false
    /// Letters before it are too large for the target, and must not hold up the later ones.
    private var position: Int64 = 0
    private var failure: (since: Int64, error: ShareError)?

    init(of owner: SharePartition) {
        self.owner = owner
        context = owner.context
    }

    /// Why letters have not been written for a while.
    var problem: String? {
        guard let failure,
            context.loop.clock.monotonicNanoseconds - failure.since > Self.reportedAfter
        else { return nil }
        return
            "the dead letters of share group \(owner.group.wireText.prefix(255).debugDescription)"
            + " in \(owner.partition.id) cannot be written, and their records stay unsettled: "
            + (failure.error.message ?? failure.error.code.name)
    }

    func start() {
        guard !isWriting, !owed().isEmpty else { return }
        isWriting = true
        Task(executorPreference: context.loop) { [owner] in
            await self.run()
            withExtendedLifetime(owner) {}
        }
    }

    private func owed() -> [ShareUpdate] {
        let ranges = (owner.progress?.ranges ?? []).lazy.filter { [position] in
            $0.isArchiving && $0.offsets.upperBound > position
        }
        return ranges.prefix(Self.rangesPerRound).map {
            ShareUpdate($0.offsets.clamped(to: position..<Int64.max), $0.outcome)
        }
    }

    private func run() async {
        while true {
            let ranges = owed()
            if ranges.isEmpty {
                guard position > 0 else { break }
                position = 0
                await context.loop.sleep(nanoseconds: 5 * Self.retryInterval)
                continue
            }
            do {
                try await commit(try await archive(ranges))
                if position == 0 { failure = nil }
            } catch {
                CoverageMark.deadLettersRetried.hit()
                failure = (failure?.since ?? context.loop.clock.monotonicNanoseconds, error)
                guard error.code != .messageTooLarge else {
                    position = ranges[0].offsets.lowerBound + 1
                    continue
                }
                await context.loop.sleep(nanoseconds: Self.retryInterval)
            }
        }
        (isWriting, failure) = (false, nil)
    }

    /// - Returns: The updates that settle the first of the records.
    private func archive(_ ranges: [ShareUpdate]) async throws(ShareError) -> [ShareUpdate] {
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
            return ranges.map { ShareUpdate($0.offsets, .discarded) }
        }
        let source = owner.partition.id
        let target = try await sink.target(named: topic, forPartition: source.partition)
        let format = DeadLetterBatch.Format(
            source: source,
            group: owner.group,
            copiesRecords: configuration.copiesDeadLetters,
            maxBytes: target.maxBatchBytes
        )
        let (batch, settled) = try await letters(for: ranges, format)
        guard batch.bytes.count <= target.maxBatchBytes else {
            throw ShareError(
                .messageTooLarge,
                "the letter for offset \(ranges[0].offsets.lowerBound) has \(batch.bytes.count) bytes;"
                    + " raise max.message.bytes of the topic \(topic), or set"
                    + " errors.deadletterqueue.copy.record.enable=false"
            )
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .archivedBeforeLetter {
            Task(executorPreference: context.loop) { try? await sink.append(batch, to: target) }
            return settled
        }
        #endif
        try await sink.append(batch, to: target)
        CoverageMark.deadLettersWritten.hit()
        while context.archiveHold.isHeld {
            CoverageMark.deadLettersHeld.hit()
            await context.loop.sleep(nanoseconds: Self.holdInterval)
        }
        return settled
    }

    private func letters(
        for ranges: [ShareUpdate],
        _ format: DeadLetterBatch.Format
    ) async throws(ShareError) -> (batch: RecordBatch, settled: [ShareUpdate]) {
        let first = ranges[0].offsets.lowerBound
        var (end, batches) = (owner.partition.log.visibleStartOffset.rawValue, [DataBatch]())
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
        let now = context.now.wall
        return await context.environment.codecWorker.run { [batches] in
            DeadLetterBatch.make(for: covered, from: batches, format, decoder: $0, now: now)
        }
    }

    private func commit(_ updates: [ShareUpdate]) async throws(ShareError) {
        let error = await withUnsafeContinuation { continuation in
            owner.propose(updates) { continuation.resume(returning: $0) }
        }
        if let error { throw error }
    }
}
