import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform
import RaftRuntime

/// Replaces committed extents of the partitions that one loop leads, one new object at a time
/// (docs/decisions/0037-the-leader-decides-compaction.md).
///
/// | reason | the batches come from | asked for by |
/// |---|---|---|
/// | the leader has compacted them | its segments | the cleaner's checks |
/// | their object has dead bytes | that object | the collector |
/// | their object may hold purged records | that object | the purge |
/// | their object is lost | a replica's disk | a recovery point, a verification or a failed read |
///
/// The first three ask again while there is work left, so only lost objects are retried here.
package final class ExtentRewriter: PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the loop of its shard.

    /// Bounds the time that proposing one object takes from the loop.
    private static let extentsPerObject = 4096
    private static let lostRetryInterval = Nanoseconds.seconds(10)

    private struct Part: Sendable {
        let partition: Partition
        /// The leader's term when the batches were read.
        let term: LeaderEpoch
        let replacement: ExtentReplacement
        var isEvacuated = false
    }

    /// An object to repack, with the partitions that had extents in it.
    private struct Repack {
        let object: ObjectName
        let partitions: [Partition]
        /// A purge waits for it.
        let isEvacuation: Bool
    }

    package let lost: LostObjects
    private weak var shard: PartitionShard?
    private let loop: EventLoop
    private let storage: NodeObjectStorage
    private let logger: Logger
    private let limiter: LogLimiter
    private var dirty = PartitionQueue()
    /// Evacuations come first.
    private var sparse: [Repack] = []
    /// Counts the rounds of reading and writing.
    private var rounds: UInt64 = 0
    /// The last round that has read an object to evacuate.
    private var evacuatingRound: UInt64 = 0
    /// From before the PUT until every entry is applied, refused, or of a term that is over.
    private var inFlight: (object: ObjectName, groups: Set<UInt64>)?
    private var state = State.idle
    private var lostRetry: LoopTimer?

    private enum State { case idle, running, stopped }

    /// `nil` on a node without an object store.
    init?(of shard: isolated PartitionShard, storage: NodeObjectStorage?) {
        guard let storage else { return nil }
        self.shard = shard
        self.storage = storage
        loop = shard.loop
        lost = LostObjects(storage)
        logger = shard.localNode.log
        limiter = LogLimiter(every: .seconds(60), clock: shard.loop.clock)
    }

    /// The node stops: no further object is begun.
    package func stop() { state = .stopped }

    func objectsInFlight(of partition: Partition) -> [ObjectName] {
        inFlight.flatMap { $0.groups.contains(partition.groupID) ? [$0.object] : nil } ?? []
    }

    /// The number of the running round, which writes everything that it reads.
    var currentRound: UInt64? { state == .running ? rounds : nil }

    // MARK: Requests

    /// Uploads the cleaned batches of those partitions whose extents are behind their segments.
    func clean(_ partitions: [Partition]) {
        for partition in partitions where cleansBucket(partition) { dirty.append(partition) }
        start()
    }

    /// Moves the partitions' extents out of some objects; it replaces the last such request.
    func repack(_ objects: Set<ObjectName>, on shard: isolated PartitionShard) {
        sparse = sparse.filter(\.isEvacuation) + plan(objects, evacuating: false, on: shard)
        start()
    }

    /// Repacks for a purge, unless an earlier request is not done; returns the objects still in use.
    func evacuate(_ objects: Set<ObjectName>, on shard: isolated PartitionShard) -> Set<ObjectName>
    {
        let used = plan(objects, evacuating: true, on: shard)
        if sparse.first?.isEvacuation != true, currentRound != evacuatingRound {
            sparse = used + sparse.filter { !objects.contains($0.object) }
            start()
        }
        return Set(used.map(\.object))
    }

    private func plan(
        _ objects: Set<ObjectName>,
        evacuating: Bool,
        on shard: isolated PartitionShard
    ) -> [Repack] {
        let partitions = shard.partitions.values.sorted { $0.groupID < $1.groupID }
        var users: [ObjectName: [Partition]] = [:]
        for partition in partitions where uploadingTerm(partition, evacuating: evacuating) != nil {
            let used = partition.log.remote.extents.lazy.compactMap(\.content?.object)
            for object in objects.intersection(used) {
                users[object, default: []].append(partition)
            }
        }
        return users.sorted { $0.key < $1.key }
            .map { Repack(object: $0.key, partitions: $0.value, isEvacuation: evacuating) }
    }

    /// Checks objects that seem to be missing or damaged, and uploads their records again.
    func replaceLost(_ objects: Set<ObjectName>) {
        guard !objects.isEmpty else { return }
        shard?.onLoop { [lost] shard in
            lost.report(objects, of: shard.partitions.values.sorted { $0.groupID < $1.groupID })
        }
        start()
    }

    var isReplacingLost: Bool { state == .running && !lost.isEmpty }

    private var hasWork: Bool { !dirty.isEmpty || !sparse.isEmpty || lost.hasDue }

    private func scheduleLostRetry() {
        guard lostRetry == nil, !lost.isEmpty else { return }
        lostRetry = loop.schedule(in: Self.lostRetryInterval) { [weak self] in
            self?.lostRetry = nil
            self?.lost.retrySome()
            self?.start()
        }
    }

    private func start() {
        loop.preconditionInEventLoop()
        guard state == .idle, hasWork else { return }
        state = .running
        Task.immediate(executorPreference: loop) { [self] in
            while state == .running, hasWork {
                rounds += 1
                if lost.hasDue { await uploadLost() }
                for partition in await commit(await readCleaned()) {
                    CoverageMark.generationUploaded.hit()
                    dirty.append(partition)
                }
                if await !commit(await readSparse()).isEmpty { CoverageMark.objectRepacked.hit() }
            }
            if state == .running { state = .idle }
        }
    }

    private func uploadLost() async {
        defer { scheduleLostRetry() }
        var (parts, left) = ([Part](), storage.settings.uploadBytes)
        while left > 0, parts.count < Self.extentsPerObject, lost.hasDue, state == .running {
            for (partition, extent) in await lost.checkNext() where left > 0 {
                let copy = ReplicaCopy(partition: partition, extent: extent, storage: storage)
                guard let shard, let term = uploadingTerm(partition),
                    let replacement = await copy.read(on: shard)
                else { continue }
                parts.append(Part(partition: partition, term: term, replacement: replacement))
                left -= replacement.byteCount
            }
        }
        guard await !commit(parts).isEmpty else { return }
        let objects = Set(parts.compactMap { $0.replacement.replaced[0].content?.object }).sorted()
        // Each may have further extents, or the rest of one.
        lost.recheck(objects)
        limiter.limited { suppressed in
            logger.warning(
                "the bucket has lost objects, and their records were uploaded again; check its lifecycle rules",
                ["object": objects[0].key, "suppressed": "\(suppressed)"]
            )
        }
    }

    // MARK: Reading

    private func readCleaned() async -> [Part] {
        var (parts, left) = ([Part](), storage.settings.uploadBytes)
        while left > 0, parts.count < Self.extentsPerObject, let partition = dirty.popFirst() {
            guard cleansBucket(partition), let term = uploadingTerm(partition),
                let step = BucketCleaning(of: partition.log, maxBytes: left)
            else { continue }
            switch await storage.uploadWorker.run({ Result { try step.read() } }) {
            case .success(let replacement):
                guard let replacement else { continue }
                parts.append(Part(partition: partition, term: term, replacement: replacement))
                left -= replacement.byteCount
            case .failure(let error) where partition.log.isOfReplacedSegment(error): continue
            case .failure(let damage as SegmentDamage): partition.report(damage)
            case .failure(let error): record(error)
            }
        }
        return parts
    }

    /// One GET per old object; the new one may reach twice `object.store.upload.bytes`.
    private func readSparse() async -> [Part] {
        var (parts, left) = ([Part](), storage.settings.uploadBytes)
        while left > 0, parts.count < Self.extentsPerObject, !sparse.isEmpty {
            let repack = sparse.removeFirst()
            if repack.isEvacuation { evacuatingRound = rounds }
            let live = repack.partitions.flatMap { liveExtents(of: $0, in: repack) }
            guard !live.isEmpty else { continue }
            let starts = live.map(\.partition.log.logStartOffset)
            do throws(ObjectStoreError) {
                let extents = live.map(\.extent)
                let batches = try await storage.bucket.reader.batches(
                    ofWhole: extents,
                    checkedOn: storage.uploadWorker
                )
                let replacements = await storage.uploadWorker.run {
                    extents.indices.map { Self.copy(extents[$0], batches[$0], from: starts[$0]) }
                }
                for case (let user, let replacement?) in zip(live, replacements) {
                    parts.append(
                        Part(
                            partition: user.partition,
                            term: user.term,
                            replacement: replacement,
                            isEvacuated: repack.isEvacuation
                        )
                    )
                    left -= replacement.byteCount
                }
            } catch {
                _ = await shard?.remoteReads.cannotRead(live[0].partition, error)
            }
        }
        return parts
    }

    /// Returns `nil` if the log starts inside a batch whose records cannot be decoded.
    private static func copy(
        _ extent: RemoteExtent,
        _ batches: [RecordBatch],
        from start: Offset
    ) -> ExtentReplacement? {
        guard let kept = try? batches.map({ try $0.trimmed(before: start) ?? $0 }) else {
            return nil
        }
        return ExtentReplacement(of: [extent], by: kept, cleanedThrough: extent.cleanedThrough)
    }

    // MARK: Writing

    /// Returns the partitions whose entries were applied.
    private func commit(_ parts: [Part]) async -> [Partition] {
        guard !parts.isEmpty, state == .running, let name = storage.bucket.makeName() else {
            return []
        }
        // The collector would delete an object that `inFlight` no longer names.
        precondition(inFlight == nil, "\(name.key) is begun while another object is in flight")
        inFlight = (name, Set(parts.map(\.partition.groupID)))
        defer { inFlight = nil }
        let blockBytes = storage.settings.blockBytes
        let (extents, body) = await storage.uploadWorker.run {
            var builder = ObjectBuilder(name: name, blockBytes: blockBytes)
            return (parts.map { $0.replacement.add(to: &builder) }, builder.finish())
        }
        do {
            try await storage.bucket.write(body, to: name.key)
        } catch {
            record(error)
            return []
        }
        var applied: [Partition] = []
        await withUnsafeContinuation { (continuation: UnsafeContinuation<Void, Never>) in
            var pending = parts.count
            for (part, extent) in zip(parts, extents) {
                propose(extent, of: part) { [storage] isApplied in
                    if isApplied {
                        applied.append(part.partition)
                        storage.uploadMetrics.rewrittenBytes.increment(by: extent.byteCount)
                    }
                    precondition(pending > 0, "a proposal for \(name.key) ends twice")
                    pending -= 1
                    if pending == 0 { continuation.resume() }
                }
            }
        }
        return applied
    }

    private func propose(_ extent: RemoteExtent, of part: Part, done: @escaping (Bool) -> Void) {
        let partition = part.partition
        guard uploadingTerm(partition, evacuating: part.isEvacuated) == part.term,
            part.replacement.isCurrent(in: partition.log)
        else { return done(false) }
        let isProposed = extent.propose(to: partition, in: part.term, isEvacuated: part.isEvacuated)
        {
            done((try? $0.get()) != nil)
        }
        if !isProposed { done(false) }
    }

    private func record(_ error: any Error) {
        storage.uploadMetrics.failures.increment()
        limiter.limited { suppressed in
            logger.warning(
                "compacted, repacked or lost records could not be uploaded; it is tried again",
                ["error": "\(error)", "suppressed": "\(suppressed)"]
            )
        }
    }

    private func uploadingTerm(_ partition: Partition, evacuating: Bool = false) -> LeaderEpoch? {
        RemoteExtent.isWritable(by: partition, evacuating: evacuating) ? partition.leaderEpoch : nil
    }

    private func cleansBucket(_ partition: Partition) -> Bool {
        uploadingTerm(partition) != nil && partition.isCompacted && partition.log.canCleanBucket
    }

    /// The parts of a partition's extents in an object that are not deleted, if this replica uploads.
    private func liveExtents(
        of partition: Partition,
        in repack: Repack
    ) -> [(partition: Partition, term: LeaderEpoch, extent: RemoteExtent)] {
        guard let term = uploadingTerm(partition, evacuating: repack.isEvacuation) else {
            return []
        }
        // Recovery points omit hidden records, so a new object with them would seem sparse again.
        let start = repack.isEvacuation ? .zero : partition.log.visibleStartOffset
        return partition.log.remote.extents(from: start)
            .filter { $0.content?.object == repack.object }
            .compactMap { $0.clamped(to: partition.log.logStartOffset..<Offset.max) }
            .map { (partition, term, $0) }
    }
}
