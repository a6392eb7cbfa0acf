import Admin
import ClusterMetadata
import ControlPlane
import LogMaintenance
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// While this node leads the metadata: takes recovery points one at a time, and collects after each.
actor PointScheduler: LoopActor {
    private enum State {
        case idle
        /// The task takes a point, and collects after it.
        case attempting(Task<Void, Never>)
    }

    /// A point's age is capped at this, so that no arithmetic overflows.
    private static let maxAgeMilliseconds: Milliseconds = 1 << 40
    /// Failed attempts before partitions are omitted; they outlast an election.
    private static let attemptsWithAllPartitions = 5

    nonisolated let loop: EventLoop
    private(set) var status = PointStatus()
    private let settings: ObjectStorageSettings
    private let clusterID: String
    private let sources: CutSession.Sources
    private let metadata: MetadataService
    private let participant: CutParticipant
    private let metrics: RecoveryPointMetrics
    private let log = Logger("recovery-points")
    private let unsavedUsersLimiter: LogLimiter
    private let objectCheck: PointObjectCheck
    private let heldPoints: HeldPoints
    private let collection: PointCollection
    private var state = State.idle
    private var schedule: PointSchedule
    /// Whether the last cut omitted partitions; the next does not wait for them again.
    private var omitsPartitions = false

    init(
        clusterID: String,
        sources: CutSession.Sources,
        metadata: MetadataService,
        participant: CutParticipant,
        metrics: RecoveryPointMetrics
    ) {
        settings = sources.storage.settings
        self.clusterID = clusterID
        self.sources = sources
        self.metadata = metadata
        self.participant = participant
        self.metrics = metrics
        loop = sources.cluster.loop
        schedule = PointSchedule(
            interval: sources.storage.settings.recoveryIntervalMilliseconds.inNanoseconds
        )
        collection = PointCollection(sources, metrics: metrics)
        objectCheck = PointObjectCheck(sources)
        heldPoints = HeldPoints(sources: sources, metadata: metadata)
        unsavedUsersLimiter = LogLimiter(every: .seconds(3_600), clock: loop.clock)
    }

    private var now: MonotonicTime { loop.clock.monotonic }

    private var leaders: LeaderTable { sources.cluster.localNode.leaders }

    /// Adopts the metadata leader's status; a new leader may know less than its predecessor did.
    func adopt(_ reported: PointStatus) {
        guard leaders.epoch(of: MetadataPartition.groupID) == nil else { return }
        let known = status.newest
        status = reported
        status.newest = reported.newest ?? known
        schedule.reset()
        collection.dropListing()
        collection.suspects = nil
        heldPoints.report(nil)
    }

    /// `nil` unless this node leads the metadata.
    func serve(_ request: PointRequest) async -> PointStatus? {
        // Under a deposed leader's id, a cut with a larger one may have begun before the request.
        if request == .newPoint, (try? await metadata.confirmLeading()) == nil { return nil }
        guard let term = leaders.epoch(of: MetadataPartition.groupID) else { return nil }
        status.lastCut = max(status.lastCut, CutID(term: term, number: 0))
        switch request {
        case .status: return status
        case .newPoint: schedule.request()
        case .point(let ticket):
            let hasPoint = status.newest.map { $0.cut > ticket } ?? false
            let isUnderWay = isAttempting && status.lastCut > ticket
            if !hasPoint, !isUnderWay { schedule.request() }
        }
        let reported = status
        startIfDue()
        return reported
    }

    func expirePoints(naming suspects: SuspectObjects?) { collection.suspects = suspects }

    func waitForAttempt() async { if case .attempting(let task) = state { await task.value } }

    // MARK: Attempts

    private var isAttempting: Bool { if case .attempting = state { true } else { false } }

    func startIfDue() {
        guard !isAttempting, let term = leaders.epoch(of: MetadataPartition.groupID),
            now >= schedule.dueTime(after: status.newest)
        else { return }
        let cut = CutID(term: term, number: status.lastCut.number + 1)
        let trigger = schedule.beginAttempt()
        status.lastCut = cut
        state = .attempting(Task(executorPreference: loop) { await self.run(cut, for: trigger) })
    }

    private func run(_ cut: CutID, for trigger: PointSchedule.Trigger) async {
        defer { state = .idle }
        let began = now
        if let obstacle = await obstacle() { return fail(cut, obstacle) }
        do {
            let plan = try await heldPoints.plan(keeping: settings.keptRecoveryPoints)
            if status.newest == nil, let previous = plan.previous { remember(previous) }
            // Repeated restarts must not push the older points out.
            guard trigger == .request || now >= schedule.regularTime(after: status.newest) else {
                return clearFailure()
            }
            try await takePoint(plan, at: cut, began: began)
        } catch {
            fail(cut, "\(error)")
        }
    }

    private func takePoint(_ plan: PointPlan, at cut: CutID, began: MonotonicTime) async throws {
        let collector = try await collection.list(for: plan)
        let taken = try await Cut(
            cut,
            sources: sources,
            metadata: metadata,
            participant: participant,
            omittable: omittable(after: plan.previous)
        ).take(plan, clusterID: clusterID)
        omitsPartitions = taken.omitsPartitions
        var point = taken.point
        let verdict = try await objectCheck.verdict(on: taken.objects)
        if case .outdated = verdict { return schedule.request() }
        if case .complete = verdict, !omitsPartitions, let suspects = collection.suspects,
            sources.bucket.ownership.deletionScope != .nothing
        {
            point.predecessors = try await suspects.unaffected(
                of: point.predecessors,
                in: sources.bucket
            )
        }
        let published = try await PublishedPoint(writing: point, to: sources.bucket)
        status.newest = .init(cut: cut, began: began, summary: .init(point))
        clearFailure()
        collection.dropListing()
        if case .lacks(let first, let count) = verdict { report(point, lacking: count, first) }
        metrics.written.increment()
        CoverageMark.recoveryPointWritten.hit()
        log.info("a recovery point was written", ["id": "\(point.id)"])
        reportUnsavedUsers()
        // Only its leader could confirm that an omitted partition names no object.
        guard !omitsPartitions else { return }
        let found = await collection.collect(with: collector, after: published)
        if let found, found != status.collectionFailure {
            log.error("the bucket needs attention", ["reason": found])
        }
        status.collectionFailure = found
    }

    private func omittable(after previous: RecoveryPoint?) -> OmittableTopics? {
        guard omitsPartitions || schedule.failures >= Self.attemptsWithAllPartitions else {
            return nil
        }
        return OmittableTopics(after: previous, staticConfigs: sources.staticConfigs)
    }

    private func report(_ point: RecoveryPoint, lacking count: Int, _ first: ObjectName) {
        let reason =
            "recovery point \(point.id) was written, but cannot restore the records of \(count) missing"
            + " or damaged objects, such as \(sources.bucket.reader.url)/\(first.key);"
            + " `chronik backup verify` lists them"
        status.newest?.defect = reason
        log.error("the bucket needs attention", ["reason": reason])
    }

    private func reportUnsavedUsers() {
        let count = sources.published.read { $0.users.count }
        guard count > 0, settings.encryptionKey == nil else { return }
        unsavedUsersLimiter.limited { _ in
            log.warning(
                "recovery points are written without the users; set"
                    + " object.store.encryption.key.file on every node",
                ["users": "\(count)"]
            )
        }
    }

    /// Returns why a cut cannot be valid, without a request to the store or a hold on commits.
    private func obstacle() async -> String? {
        let image = sources.published.current
        if let reason = Self.obstacleToRecoveryPoints(in: image) { return reason }
        let omittable = omittable(after: nil)
        let name = await sources.worker.run { [leaders] in
            CutCoverage(image).gaps(omitting: omittable) {
                leaders.leader(of: $1, in: image) != nil
            }.required
        }
        return name.map { "\($0) has no leader" }
    }

    private func fail(_ cut: CutID, _ reason: String) {
        // A leader election costs an attempt or two, which is not worth a warning.
        if schedule.failures == 3 || (schedule.failures > 3 && status.failure?.reason != reason) {
            log.warning("no recovery point can be written; retrying", ["reason": reason])
        }
        status.failure = .init(cut: cut, reason: reason)
        schedule.fail(at: now)
        metrics.failures.increment()
        CoverageMark.recoveryPointSkipped.hit()
    }

    private func clearFailure() {
        status.failure = nil
        schedule.endBackoff()
    }

    /// After a restart the newest point's age is known only by its time.
    private func remember(_ point: RecoveryPoint) {
        // A restored cluster is due for a point of its own, however young the last one is.
        guard point.id.incarnation == sources.bucket.claim?.incarnation else { return }
        let time = sources.cluster.localNode.clusterClock.present
        let age = min(
            max(0, Milliseconds(time.rawValue &- point.time.rawValue)),
            Self.maxAgeMilliseconds
        )
        status.newest = .init(
            cut: CutID(term: 0, number: 0),
            began: now - age.inNanoseconds,
            summary: .init(point)
        )
    }

    /// Why the cluster takes no recovery points at all for now.
    static func obstacleToRecoveryPoints(in image: MetadataImage) -> String? {
        if image.featureLevel < .level2 {
            return "recovery points need feature level 2 on every node"
        }
        return image.isRestoring ? "the cluster is being restored" : nil
    }
}

extension RecoveryPointSummary {
    init(_ point: RecoveryPoint) {
        self.init(
            id: "\(point.id)",
            time: point.time.rawValue,
            topics: point.topics.count,
            tieredTopics: point.topics.count { $0.isTiered },
            byteCount: point.topics.reduce(0) { $0 &+ $1.byteCount }
        )
        omittedTopics = point.topics.filter { !$0.isTiered }.map(\.name)
    }
}
