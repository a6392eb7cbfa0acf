import Bytes
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// Finds out whether a compacted mirror has missed a tombstone; confined to the partition's loop.
///
/// The source drops a tombstone only after the older values of its key. So one was missed exactly
/// if the mirror's latest record of a key is a value that the source no longer has. The audit
/// reads both logs again, beside the copying.
final class TombstoneAudit {
    /// The audit cannot go on now, and is begun again later.
    struct Interruption: Error, CustomStringConvertible {
        let description: String
    }

    private struct Keyed: Sendable {
        let key: Int
        let offset: Offset
        let hasValue: Bool
    }

    private static let stepBytes = 1 << 20
    /// With more suspects, the rest of the log gets a pass of its own.
    private static let maxSuspects = 100_000
    private static let attemptsPerStep = 10
    private static let pause = Nanoseconds.milliseconds(100)
    private static let longestSilence = Nanoseconds.seconds(60)

    private let mirror: PartitionMirror
    private let own: OwnRecords
    private let client: ClusterClient
    private let environment: MirrorEnvironment
    private let link: KafkaUUID
    private var cursor: Offset = 0
    /// By the hash of its key, each value that the source lacks and that is the latest so far.
    private var suspects: [Int: Offset] = [:]

    init(_ mirror: PartitionMirror, client: ClusterClient, for router: LinkRouter) {
        self.mirror = mirror
        self.client = client
        own = OwnRecords(partition: mirror.partition, shard: router.shard)
        (environment, link) = (router.environment, router.link)
    }

    private var loop: EventLoop { own.shard.loop }

    /// Whether a later record counts is known only once its transaction has ended.
    private var stableEnd: Offset { mirror.partition.log.firstUnstableOffset }

    private var first: Offset { max(mirror.lineage.firstCopied, mirror.source.fetchedStart) }

    /// Examines the records below `end`; `nil` if no tombstone of theirs was missed.
    func run(before end: Offset) async throws -> MirrorFailure? {
        try await mirror.writer.settle()
        let end = min(end, stableEnd)
        while try skipDeleted() < end {
            while try skipDeleted() < end, suspects.count < Self.maxSuspects {
                if let conflict = try await compare(before: end) {
                    return .otherRecords(at: conflict)
                }
            }
            let compared = cursor
            try await readLaterRecords()
            if let stale = try await firstStaleValue() { return .missedTombstone(of: stale) }
            (cursor, suspects) = (compared, [:])
        }
        return nil
    }

    /// Returns the cursor.
    private func skipDeleted() throws(Interruption) -> Offset {
        guard mirror.wantsRecords, mirror.topic.linkID == link else {
            throw Interruption(description: "the copying has stopped")
        }
        cursor = max(cursor, first)
        return cursor
    }

    // MARK: Both logs

    /// Takes one step; returns the offset of a conflict.
    private func compare(before end: Offset) async throws(Interruption) -> Offset? {
        var failure = ""
        for _ in 0..<Self.attemptsPerStep {
            guard try skipDeleted() < end else { return nil }
            do {
                let records = try await fetch()
                if let (overlap, ours) = await own.compare(cursor..<end, with: records),
                    !overlap.offsets.isEmpty
                {
                    await note(ours, in: overlap.offsets, missing: overlap.missing)
                    return overlap.conflict
                }
                failure = "offset \(cursor) cannot be read on both sides"
            } catch {
                failure = "\(error)"
            }
            await loop.sleep(for: 10 * Self.pause)
        }
        throw Interruption(description: failure)
    }

    private func fetch() async throws(ClientError) -> ByteSlice {
        let rate = environment.sources.bytesPerSecond(of: link)
        let bytes = Int32(max(16 << 10, min(Self.stepBytes, (rate ?? .max) / 4)))
        var request = FetchRequest(mirror.id, from: cursor, bytes: bytes)
        (request.minBytes, request.maxWaitMs) = (1, 500)
        // Up to version 12 a fetch names its topics; the copying has compared their IDs.
        let response = try await client.send(
            request,
            to: .leader(mirror.id),
            versions: 4...12,
            errorCodes: { $0.responses.flatMap { $0.partitions.map(\.errorCode) } }
        )
        let data = response.responses.first?.partitions.first
        if let code = data?.errorCode, code != 0 {
            // The leader may have moved.
            _ = try await client.refresh([mirror.id.topic])
            throw .errorCode(code, "the fetch of offset \(cursor)")
        }
        let records = data?.records?.joined() ?? ByteSlice()
        if let rate {
            let now = loop.clock.monotonic
            let wait = environment.spend(records.count, of: link, rate: rate, at: now)
            // Twice as long, so that the copying gets its turns.
            let end = now + 2 * min(wait, Self.longestSilence)
            // The rate may be lifted meanwhile, for a promotion that waits for this audit.
            while loop.clock.monotonic < end, environment.sources.bytesPerSecond(of: link) == rate {
                await loop.sleep(for: min(end - loop.clock.monotonic, Self.pause))
            }
        }
        return records
    }

    // MARK: The mirror's log

    /// Moves the cursor past `offsets`; `missing` are those among them that the source lacks.
    private func note(_ ours: [RecordBatch], in offsets: Range<Offset>, missing: [Offset]) async {
        cursor = offsets.upperBound
        guard !suspects.isEmpty || !missing.isEmpty else { return }
        var missing = missing[...]
        let lost = mirror.lineage.history.lostAtSource
        for record in await keyed(ours) where offsets.contains(record.offset) {
            guard !lost.contains(where: { $0.contains(record.offset) }) else { continue }
            missing = missing.drop { $0 < record.offset }
            let isSuspect = record.hasValue && missing.first == record.offset
            suspects[record.key] = isSuspect ? record.offset : nil
        }
    }

    /// Returns the keyed records, without markers and aborted records.
    private func keyed(_ batches: [RecordBatch]) async -> [Keyed] {
        let aborted = mirror.partition.log.producers.transactions.aborted
        let visible = batches.filter { batch in
            guard batch.isTransactional, !batch.isControl else { return !batch.isControl }
            return !aborted.overlapping(batch.baseOffset..<batch.nextOffset)
                .contains { $0.producerID == batch.producerID }
        }
        return await own.shard.codecWorker.run { decoder in
            var found: [Keyed] = []
            for batch in visible where !batch.isGap {
                // The intake lets in batches that are too large to decompress; their keys are unknown.
                _ = try? BatchRecords(batch, decoder: decoder).firstOffset { record in
                    guard let key = record.key else { return false }
                    var hasher = Hasher()
                    hasher.combine(bytes: key)
                    let (hash, offset) = (hasher.finalize(), record.offset)
                    found.append(Keyed(key: hash, offset: offset, hasValue: record.hasValue))
                    return false
                }
            }
            return found
        }
    }

    /// The record that has replaced a suspect at the source is here once the copy has caught up.
    private func readLaterRecords() async throws {
        let began = loop.clock.monotonic
        while !suspects.isEmpty {
            let caughtUp = mirror.source.caughtUpAt
            if caughtUp > began { try await mirror.writer.settle() }
            while !suspects.isEmpty, try skipDeleted() < stableEnd {
                let end = stableEnd
                let ours = try await batches(from: cursor, bytes: Self.stepBytes)
                let reached = min(end, ours.last?.nextOffset ?? end)
                await note(ours, in: cursor..<max(cursor + 1, reached), missing: [])
            }
            if caughtUp > began { return }
            guard loop.clock.monotonic < mirror.source.endSeenAt + Self.longestSilence
            else { throw Interruption(description: "the source does not respond") }
            await loop.sleep(for: Self.pause)
        }
    }

    /// Compaction here may have removed a suspect meanwhile, and its tombstone too.
    private func firstStaleValue() async throws -> Offset? {
        for offset in suspects.values.sorted() where offset >= first {
            let ours = try await batches(from: offset, bytes: 1)
            if await keyed(ours).contains(where: { $0.offset == offset }) { return offset }
        }
        return nil
    }

    private func batches(from offset: Offset, bytes: Int) async throws -> [RecordBatch] {
        guard let batches = await own.batches(from: offset, bytes: bytes) else {
            throw Interruption(description: "offset \(offset) cannot be read here")
        }
        return batches
    }
}

/// Runs the audits of one loop's partitions of a link, one at a time; confined to that loop.
final class AuditQueue: @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private static let retryPause = Nanoseconds.seconds(3)

    private var queue: [PartitionMirror] = []
    private var queued: Set<ObjectIdentifier> = []

    func add(_ mirror: PartitionMirror, for router: LinkRouter) {
        router.shard.loop.preconditionInEventLoop()
        guard queued.insert(ObjectIdentifier(mirror)).inserted else { return }
        queue.append(mirror)
        guard queue.count == 1 else { return }
        Task(executorPreference: router.shard.loop) {
            while let next = self.queue.first {
                await self.audit(next, for: router)
                self.queued.remove(ObjectIdentifier(self.queue.removeFirst()))
            }
        }
    }

    private func audit(_ mirror: PartitionMirror, for router: LinkRouter) async {
        let doubt = mirror.lineage.history.doubtBefore
        guard mirror.wantsRecords, doubt > 0 else { return }
        do {
            let client = try await router.makeClient()
            defer { client.close() }
            let audit = TombstoneAudit(mirror, client: client, for: router)
            if let failure = try await audit.run(before: doubt) {
                return router.fail(mirror, with: failure)
            }
            CoverageMark.mirrorAudited.hit()
            guard mirror.lineage.history.doubtBefore == doubt else { return }
            mirror.lineage.history.doubtBefore = 0
            mirror.lineage.save()
        } catch {
            guard mirror.wantsRecords else { return }
            router.warn("the search for missed tombstones is delayed", mirror, "\(error)")
            await router.shard.loop.sleep(for: Self.retryPause)
        }
    }
}
