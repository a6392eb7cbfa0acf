import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform
import WriteAheadLog

/// Uploads the committed batches of the partitions that one loop leads
/// (docs/decisions/0048-tiering.md).
///
/// A partition is due once it has `object.store.upload.bytes` that are not uploaded, and with
/// whatever it has at each `object.store.upload.interval.ms`. Partitions that are due together share
/// objects. One object is read and built at a time, while a few earlier ones are being written.
///
/// With `remote.copy.lag.*` only the records that have waited are due, and those that a request names.
package final class Uploader: CommitObserver, @unchecked Sendable {
    // Unchecked: confined to the loop of its shard.

    /// Bounds the time that planning and proposing one object take from the loop.
    private static let partitionsPerObject = 4096
    private static let longestPause = Nanoseconds.milliseconds(250)
    private static let longestBackoff = Nanoseconds.seconds(10)

    private enum State {
        case idle
        /// An object is planned or being built; the next begins where it ends.
        case building
        case stopped
    }

    let headroom: DiskHeadroom
    private let refresh = RemoteLogRefresh()
    private weak var shard: PartitionShard?
    private let loop: EventLoop
    private let localNode: LocalNode
    private let dataDisk: DataDisk
    private let storage: NodeObjectStorage
    private let limiter: LogLimiter
    private let firstCheck = FirstCheck()
    /// The partitions that this node leads, by Raft group.
    private var led: [UInt64: PartitionUploads] = [:]
    /// May hold partitions that have left the state `queued` since.
    private var queue = Queue<PartitionUploads>()
    private var state = State.idle
    /// Objects that are being built or written, numbered as they are begun.
    private(set) var unfinishedObjects: Set<UInt64> = []
    private var begunObjects: UInt64 = 0
    /// Set while no object is begun because the last one failed.
    private var backoffTimer: LoopTimer?
    private var consecutiveFailures = 0

    private var objects: Int { unfinishedObjects.count }
    private var settings: ObjectStorageSettings { storage.settings }
    private var metrics: UploadMetrics { storage.uploadMetrics }
    private var interval: Nanoseconds { settings.uploadIntervalMilliseconds.inNanoseconds }

    /// `nil` on a node without an object store.
    init?(of shard: isolated PartitionShard, storage: NodeObjectStorage?) {
        guard let storage else { return nil }
        self.storage = storage
        self.shard = shard
        loop = shard.loop
        localNode = shard.localNode
        dataDisk = shard.dataDisk
        headroom = DiskHeadroom(loop: loop, dataDisk: dataDisk, storage: storage)
        limiter = LogLimiter(every: .seconds(60), clock: shard.loop.clock)
    }

    func start() {
        _ = loop.schedule(in: interval) { [weak self] in
            guard let self, state != .stopped else { return }
            start()
            tick()
        }
    }

    package func started(_ partition: Partition, isReopened: Bool) {
        guard isReopened else { return }
        firstCheck.schedule(on: loop, interval: interval) { [weak self] in
            if let self, state != .stopped { tick() }
        }
    }

    /// The node stops: no further upload begins.
    package func stop() {
        state = .stopped
        for uploads in ordered { uploads.failWaiters(with: .notLeader(uploads.partition.id)) }
    }

    /// Why a partition does not upload although the store may work, for the node's health.
    package var failure: UploadError? {
        if headroom.isUsedUp { return .diskAlmostFull }
        return led.values.filter { $0.failure != nil }.min {
            $0.partition.groupID < $1.partition.groupID
        }?
        .failure
    }

    /// Partitions wait for their turn, or the store has not taken an object since it failed.
    private var isBehind: Bool {
        state != .stopped && (!queue.isEmpty || consecutiveFailures > 0 && objects > 0)
    }

    private var ordered: [PartitionUploads] {
        led.values.sorted { $0.partition.groupID < $1.partition.groupID }
    }

    // MARK: Events

    package func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?) {
        if let old = led.removeValue(forKey: partition.groupID) {
            if !old.objects.isEmpty { CoverageMark.uploadOutlivedTerm.hit() }
            old.scheduling = .ended
            old.failWaiters(with: .notLeader(partition.id))
            report(old, pending: 0, remote: 0)
        }
        guard let epoch, !partition.isInternal else { return }
        let uploads = PartitionUploads(partition, term: epoch)
        led[partition.groupID] = uploads
        evaluate(uploads)
    }

    package func configurationChanged(of partition: Partition) {
        if let uploads = led[partition.groupID] { evaluate(uploads) }
    }

    package func committed(_ partition: Partition) {
        guard partition.isUploading, let uploads = led[partition.groupID],
            partition.log.appendedBytes >= uploads.checksAt
        else { return }
        evaluate(uploads)
    }

    private func tick() {
        shard?.onLoop { [refresh] shard in
            shard.applyLocalRetention()
            refresh.run(on: shard)
        }
        for uploads in ordered {
            if uploads.copyLag == nil { uploads.wanted = uploads.log.logEndOffset }
            evaluate(uploads)
        }
    }

    // MARK: Requests

    func upload(_ targets: [(partition: Partition, through: Offset)]) async throws(UploadError) {
        let wait = UploadWait()
        for (partition, through) in targets {
            guard state != .stopped, let uploads = uploads(of: partition) else {
                throw .notLeader(partition.id)
            }
            let end = partition.log.logEndOffset
            precondition(
                through <= end,
                "an upload through \(through) of a log that ends at \(end)"
            )
            uploads.add(wait, through: through)
            evaluate(uploads)
        }
        try await wait.wait()
    }

    func objectsInFlight(of partition: Partition) -> [ObjectName] {
        uploads(of: partition)?.objects ?? []
    }

    private func uploads(of partition: Partition) -> PartitionUploads? {
        led[partition.groupID].flatMap { $0.partition === partition ? $0 : nil }
    }

    // MARK: Scheduling

    /// Brings a partition's gauges and waiters up to date, and queues it if an upload is due.
    private func evaluate(_ uploads: PartitionUploads) {
        loop.preconditionInEventLoop()
        guard uploads.scheduling != .ended else { return }
        let (log, isUploading) = (uploads.log, uploads.partition.isUploading)
        let pending = isUploading ? log.estimatedBytes(from: log.uploadedEndOffset) : 0
        report(uploads, pending: pending, remote: log.remote.byteCount)
        uploads.finishWaiters()
        if pending == 0 { uploads.failure = nil }
        guard isUploading else {
            return uploads.failWaiters(with: .notUploading(uploads.partition.id))
        }
        let missing = settings.uploadBytes - log.estimatedBytes(from: uploads.nextOffset)
        uploads.checksAt = log.appendedBytes + (missing > 0 ? missing : settings.uploadBytes)
        uploads.applyCopyLag(now: localNode.clusterClock.now)
        guard uploads.scheduling == .idle, isDue(uploads) else { return }
        uploads.scheduling = .queued
        queue.append(uploads)
        headroom.watch { [weak self] in self?.isBehind ?? false }
        planObject()
    }

    private func isDue(_ uploads: PartitionUploads) -> Bool {
        let next = uploads.nextOffset
        guard uploads.partition.isUploading, !uploads.isReading else { return false }
        return next < uploads.wanted
            || (uploads.copyLag == nil
                && uploads.log.estimatedBytes(from: next) >= settings.uploadBytes)
    }

    private func report(_ uploads: PartitionUploads, pending: Int, remote: Int) {
        metrics.pendingBytes.add(pending - uploads.reported.pending)
        metrics.remoteBytes.add(remote - uploads.reported.remote)
        uploads.reported = (pending, remote)
    }

    // MARK: Objects

    /// Plans an object after this turn, so that the partitions that become due in one turn share
    /// it.
    private func planObject() {
        // A failing store is probed with few objects, until a write succeeds.
        let isProbing = consecutiveFailures > 0 && objects >= 4
        guard state == .idle, backoffTimer == nil, !queue.isEmpty, !isProbing,
            storage.uploadSlots.acquire(holding: objects)
        else { return }
        state = .building
        begunObjects += 1
        let number = begunObjects
        unfinishedObjects.insert(number)
        Task(executorPreference: loop) { [self] in
            let built = await buildObject()
            precondition(state != .idle, "another object was built together with number \(number)")
            if state == .building { state = .idle }
            if let (name, body, members) = built {
                planObject()
                await write(body, as: name, of: members)
            }
            storage.uploadSlots.release(holding: objects)
            unfinishedObjects.remove(number)
            planObject()
        }
    }

    private func buildObject() async -> (ObjectName, ObjectBody, [PartitionUploads])? {
        guard state == .building else { return nil }
        guard localNode.logFormat() != .initial, let name = storage.bucket.makeName() else {
            backOff(after: .unclaimed)
            return nil
        }
        let (upload, members) = takeDue(into: name)
        guard !members.isEmpty else { return nil }
        let (outcomes, body) = await build(upload)
        var included: [PartitionUploads] = []
        for (uploads, outcome) in zip(members, outcomes) {
            if let extent = outcome.extent {
                uploads.read(extent, into: name)
                included.append(uploads)
            } else {
                uploads.abandon(name)
            }
            if let error = outcome.error {
                readFailed(uploads, error)
            } else {
                uploads.failure = nil
            }
            evaluate(uploads)
        }
        if included.count > 1 { CoverageMark.uploadPacked.hit() }
        return body.map { (name, $0, included) }
    }

    /// The next object waits for as long as this one's reads have delayed the WAL's commits.
    private func build(_ upload: PackedUpload) async -> ([PackedUpload.Outcome], ObjectBody?) {
        let worker = storage.buildWorkers[loop.index]
        let step = BackgroundStep(beside: dataDisk.wal, clock: loop.clock)
        let built = await worker.run { upload.build() }
        if upload.parts.contains(where: \.batches.readsSegments), !headroom.isUsedUp {
            let pause = min(step.commitDelay, Self.longestPause)
            worker.execute { worker.pause(for: pause.rawValue) }
        }
        return built
    }

    /// Takes partitions from the queue until they fill an object.
    private func takeDue(into name: ObjectName) -> (PackedUpload, [PartitionUploads]) {
        var upload = PackedUpload(
            name: name,
            maxBytes: settings.uploadBytes,
            blockBytes: settings.blockBytes,
            now: localNode.clusterClock.now
        )
        var members: [PartitionUploads] = []
        var bytes = 0
        while bytes < upload.maxBytes, members.count < Self.partitionsPerObject,
            let uploads = queue.popFirst()
        {
            guard uploads.scheduling == .queued else { continue }
            uploads.scheduling = .idle
            guard isDue(uploads) else {
                uploads.finishWaiters()
                continue
            }
            guard uploads.log.remote.extents.count + uploads.objects.count < RemoteLog.maxExtents
            else {
                suspend(uploads, after: .tooManyExtents(uploads.partition.id))
                continue
            }
            guard let clean = uploads.log.cleanedThrough(ofUploadFrom: uploads.nextOffset) else {
                pause(uploads, after: .notClean(uploads.partition.id))
                continue
            }
            let absorbed = UploadPlan.absorbedBytes(
                extents: uploads.log.remote.extents.count,
                blockBytes: settings.blockBytes,
                objectBytes: upload.maxBytes - bytes
            )
            let plan = uploads.begin(name, absorbing: absorbed, now: upload.now)
            if plan.absorbedExtents > 0 { CoverageMark.extentsAbsorbed.hit() }
            let batches = uploads.log.localBatches(from: plan.start, maxBytes: upload.maxBytes)
            let end = uploads.copyLag == nil ? nil : uploads.wanted
            upload.parts.append(
                PackedUpload.Part(plan: plan, batches: batches, cleanedThrough: clean, end: end)
            )
            members.append(uploads)
            bytes += plan.estimatedBytes - (end.map { uploads.log.estimatedBytes(from: $0) } ?? 0)
        }
        return (upload, members)
    }

    private func write(
        _ body: ObjectBody,
        as name: ObjectName,
        of members: [PartitionUploads]
    ) async {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .uploadNotAwaited {
            for uploads in members { commit(name, of: uploads) }
            try? await storage.bucket.write(body, to: name.key)
            return
        }
        #endif
        do {
            try await storage.bucket.write(body, to: name.key)
        } catch {
            record(.store(error))
            for uploads in members { uploads.abandon(name) }
            backOff(after: .store(error))
            for uploads in members { evaluate(uploads) }
            return
        }
        consecutiveFailures = 0
        for uploads in members { commit(name, of: uploads) }
    }

    private func commit(_ name: ObjectName, of uploads: PartitionUploads) {
        guard uploads.scheduling != .ended, state != .stopped else { return }
        uploads.stored(name)
        let isTaken = uploads.proposeStored { [weak self] in self?.applied($0, to: uploads) }
        guard !isTaken else { return }
        let id = uploads.partition.id
        pause(uploads, after: uploads.partition.isUploading ? .notLeader(id) : .notUploading(id))
    }

    private func applied(_ extent: RemoteExtent, to uploads: PartitionUploads) {
        guard uploads.log.uploadedEndOffset >= extent.offsets.upperBound else {
            return pause(uploads, after: .ignored(uploads.partition.id))
        }
        CoverageMark.uploadCommitted.hit()
        metrics.uploadedBytes.increment(by: extent.byteCount)
        evaluate(uploads)
    }

    // MARK: Failures

    private func readFailed(_ uploads: PartitionUploads, _ error: any Error) {
        let partition = uploads.partition
        guard !partition.log.isOfReplacedSegment(error) else { return }
        if let damage = error as? SegmentDamage {
            partition.report(damage)
        }
        suspend(uploads, after: .unreadable(partition.id, "\(error)"))
    }

    private func suspend(_ uploads: PartitionUploads, after error: UploadError) {
        record(error)
        uploads.failure = error
        pause(uploads, after: error)
    }

    /// The other partitions go on meanwhile.
    private func pause(_ uploads: PartitionUploads, after error: UploadError) {
        guard uploads.scheduling == .idle || uploads.scheduling == .queued else { return }
        uploads.scheduling = .suspended
        uploads.failWaiters(with: error)
        _ = loop.schedule(in: min(interval, Self.longestBackoff)) { [weak self] in
            guard uploads.scheduling == .suspended else { return }
            uploads.scheduling = .idle
            self?.evaluate(uploads)
        }
    }

    /// No partition of the loop can upload for now.
    private func backOff(after error: UploadError) {
        for uploads in ordered { uploads.failWaiters(with: error) }
        guard backoffTimer == nil else { return }
        let longest = min(interval, Self.longestBackoff)
        let delay = Nanoseconds(longest.rawValue >> max(0, 5 - consecutiveFailures))
        consecutiveFailures += 1
        backoffTimer = loop.schedule(in: delay) { [weak self] in
            self?.backoffTimer = nil
            self?.planObject()
        }
    }

    private func record(_ error: UploadError) {
        CoverageMark.uploadFailed.hit()
        metrics.failures.increment()
        limiter.limited { suppressed in
            localNode.log.warning(
                "an upload failed; its records stay on the local disk and it is tried again",
                ["error": "\(error)", "suppressed": "\(suppressed)"]
            )
        }
    }
}
