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
    private static let longestBackoff = Int64.seconds(30)
    /// The backoff while a request waits.
    private static let requestedBackoff = Int64.seconds(1)
    /// A point's age is capped at this, so that no arithmetic overflows.
    private static let maxAgeMilliseconds: Int64 = 1 << 40
    /// Failed attempts before partitions are omitted; they outlast an election.
    private static let attemptsWithAllPartitions = 5
    /// A purge does not wait for the rounds to go through a large bucket.
    private static let pagesOfPurge = 100 * Collector.maxPages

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
    private var attempt: Task<Void, Never>?
    /// Set while a request needs a cut that has not begun.
    private var isRequested = false
    /// Attempts since the last point, and when the last of them ended.
    private var failures: (count: Int, time: MonotonicTime)?
    /// Kept over failed attempts at one point: an earlier listing is as safe as a later one.
    private var collector: Collector?
    private var listingToken: String?
    private let objectCheck: PointObjectCheck
    private let heldPoints: HeldPoints
    /// Whether the last cut omitted partitions; the next does not wait for them again.
    private var omitsPartitions = false
    /// During a purge: the next whole point does not keep the points that name these objects.
    private var suspects: SuspectObjects?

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
        (failures, collector, isRequested, suspects) = (nil, nil, false, nil)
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
        case .newPoint: isRequested = true
        case .point(let ticket):
            let hasPoint = status.newest.map { $0.cut > ticket } ?? false
            let isUnderWay = attempt != nil && status.lastCut > ticket
            if !hasPoint, !isUnderWay { isRequested = true }
        }
        let reported = status
        startIfDue()
        return reported
    }

    func expirePoints(naming suspects: SuspectObjects?) { self.suspects = suspects }

    func waitForAttempt() async { await attempt?.value }

    // MARK: Scheduling

    func startIfDue() {
        guard attempt == nil, let term = leaders.epoch(of: MetadataPartition.groupID),
            now >= dueTime
        else { return }
        let cut = CutID(term: term, number: status.lastCut.number + 1)
        let wasRequested = isRequested
        (status.lastCut, isRequested) = (cut, false)
        attempt = Task(executorPreference: loop) { await self.run(cut, wasRequested: wasRequested) }
    }

    private var interval: Int64 { .milliseconds(settings.recoveryIntervalMilliseconds) }

    private var regularTime: MonotonicTime { status.newest.map { $0.began + interval } ?? .min }

    private var dueTime: MonotonicTime {
        let regular = isRequested ? MonotonicTime.min : regularTime
        guard let failures else { return regular }
        let limit = min(interval, isRequested ? Self.requestedBackoff : Self.longestBackoff)
        let backoff = min(.milliseconds(50) << min(failures.count, 16), limit)
        return max(regular, failures.time + backoff)
    }

    private func run(_ cut: CutID, wasRequested: Bool) async {
        defer { attempt = nil }
        let began = now
        if let obstacle = await obstacle() { return fail(cut, obstacle) }
        do {
            let plan = try await heldPoints.plan(keeping: settings.keptRecoveryPoints)
            if status.newest == nil, let previous = plan.previous { remember(previous) }
            // Repeated restarts must not push the older points out.
            guard wasRequested || now >= regularTime else {
                (status.failure, failures) = (nil, nil)
                return
            }
            let collector = try await collector(for: plan)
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
            if case .outdated = verdict {
                isRequested = true
                return
            }
            if case .complete = verdict, !omitsPartitions, let suspects,
                sources.bucket.ownership.deletionScope != .nothing
            {
                point.predecessors = try await suspects.unaffected(
                    of: point.predecessors,
                    in: sources.bucket
                )
            }
            let published = try await PublishedPoint(writing: point, to: sources.bucket)
            status.newest = .init(cut: cut, began: began, summary: .init(point))
            (status.failure, failures, self.collector) = (nil, nil, nil)
            if case .lacks(let first, let count) = verdict { report(point, lacking: count, first) }
            metrics.written.increment()
            CoverageMark.recoveryPointWritten.hit()
            log.info("a recovery point was written", ["id": "\(point.id)"])
            reportUnsavedUsers()
            // Only its leader could confirm that an omitted partition names no object.
            if !omitsPartitions { await collect(with: collector, after: published) }
        } catch {
            fail(cut, "\(error)")
        }
    }

    private func omittable(after previous: RecoveryPoint?) -> OmittableTopics? {
        guard omitsPartitions || failures?.count ?? 0 >= Self.attemptsWithAllPartitions else {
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
        if let reason = image.obstacleToRecoveryPoints { return reason }
        let omittable = omittable(after: nil)
        let name = await sources.worker.run { [leaders] in
            image.gaps(omitting: omittable) { leaders.leader(of: $1, in: image) != nil }.required
        }
        return name.map { "\($0) has no leader" }
    }

    private func fail(_ cut: CutID, _ reason: String) {
        // A leader election costs an attempt or two, which is not worth a warning.
        if let failures,
            failures.count == 3 || (failures.count > 3 && status.failure?.reason != reason)
        {
            log.warning("no recovery point can be written; retrying", ["reason": reason])
        }
        status.failure = .init(cut: cut, reason: reason)
        failures = ((failures?.count ?? 0) + 1, now)
        metrics.failures.increment()
        CoverageMark.recoveryPointSkipped.hit()
    }

    /// After a restart the newest point's age is known only by the wall clock.
    private func remember(_ point: RecoveryPoint) {
        // A restored cluster is due for a point of its own, however young the last one is.
        guard point.id.incarnation == sources.bucket.claim?.incarnation else { return }
        let time = sources.cluster.localNode.clusterClock.now
        let age = min(max(0, time.rawValue &- point.time.rawValue), Self.maxAgeMilliseconds)
        status.newest = .init(
            cut: CutID(term: 0, number: 0),
            began: now - .milliseconds(age),
            summary: .init(point)
        )
    }

    // MARK: Collection

    private func collector(for plan: PointPlan) async throws -> Collector {
        if let collector, collector.pointID == plan.id { return collector }
        // A token that the store no longer accepts must not fail every later round.
        let token = suspects == nil ? listingToken : nil
        listingToken = nil
        let listed = try await Collector(
            listing: sources.bucket,
            after: token,
            for: plan,
            pages: suspects == nil ? Collector.maxPages : Self.pagesOfPurge
        )
        (collector, listingToken) = (listed, listed.nextToken)
        return listed
    }

    private func collect(with collector: Collector, after published: PublishedPoint) async {
        var (failure, missing): (ObjectStoreError?, [ObjectName]) = (nil, [])
        do {
            let report = try await collector.collect(after: published)
            metrics.collectedObjects.increment(by: report.deletedObjects)
            metrics.collectedBytes.increment(by: report.deletedBytes)
            (failure, missing) = (report.failures.first, report.missing)
            let call = RepackCall(maintenance: sources.maintenance, in: sources.cluster.localNode)
            await call.send(report.sparse)
        } catch {
            failure = error
        }
        var reasons: [String] = []
        if let first = missing.first {
            reasons.append(
                "kept recovery points name \(missing.count) objects that are missing, such as"
                    + " \(sources.bucket.reader.url)/\(first.key); check the bucket's lifecycle rules"
            )
        }
        if let failure {
            metrics.collectionFailures.increment()
            // The store's own health covers an outage, and ends with it.
            if failure.reason != .unavailable {
                reasons.append("unused objects are not being deleted: \(failure)")
            }
        }
        let found = reasons.isEmpty ? nil : reasons.joined(separator: "; ")
        if let found, found != status.collectionFailure {
            log.error("the bucket needs attention", ["reason": found])
        }
        status.collectionFailure = found
    }
}

extension MetadataImage {
    /// Why the cluster takes no recovery points at all for now.
    var obstacleToRecoveryPoints: String? {
        if featureLevel < .level2 { return "recovery points need feature level 2 on every node" }
        return isRestoring ? "the cluster is being restored" : nil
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
