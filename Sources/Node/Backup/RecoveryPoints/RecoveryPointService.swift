import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import LogMaintenance
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// Recovery points as every node with an object store offers them: requests, listing, age, health.
package actor RecoveryPointService: LoopActor, NodeCallHandler {
    static let cutCall = NodeCall(
        .cutStep,
        request: CutRequest.layout,
        response: CutResponse.layout
    )
    private static let pointCall = NodeCall(
        .recoveryPoint,
        request: PointRequest.layout,
        response: PointStatus.layout
    )
    private static let pollInterval = Nanoseconds.milliseconds(25)
    private static let callTimeout = Nanoseconds.seconds(1)
    /// A request outlasts failed attempts for this long, which covers a leader election.
    private static let retryTime = Nanoseconds.seconds(10)
    /// Added to two intervals before a point is overdue.
    private static let overdueMargin = Nanoseconds.seconds(10)

    package nonisolated let loop: EventLoop
    package nonisolated let verifier: PointVerifier
    private let sources: CutSession.Sources
    private let metadata: MetadataService
    private let participant: CutParticipant
    private let scheduler: PointScheduler
    private let metrics: RecoveryPointMetrics
    private let interval: Nanoseconds
    private let startTime: MonotonicTime
    private var isStopped = false

    package init(
        clusterID: String,
        sources: CutSession.Sources,
        metadata: MetadataService,
        metrics registry: MetricsRegistry
    ) {
        self.sources = sources
        self.metadata = metadata
        loop = sources.cluster.loop
        interval = sources.storage.settings.recoveryIntervalMilliseconds.inNanoseconds
        startTime = loop.clock.monotonic
        metrics = RecoveryPointMetrics(in: registry)
        participant = CutParticipant(sources)
        verifier = PointVerifier(sources)
        scheduler = PointScheduler(
            clusterID: clusterID,
            sources: sources,
            metadata: metadata,
            participant: participant,
            metrics: metrics
        )
    }

    private var now: MonotonicTime { loop.clock.monotonic }

    // MARK: The timer

    package nonisolated func start() {
        let tick = max(Self.pollInterval, min(interval / 8, .seconds(1)))
        Task(executorPreference: loop) { [weak self, loop] in
            repeat { await loop.sleep(for: tick) } while await self?.tick() == true
        }
    }

    package nonisolated func stop() { loop.execute { self.onLoop { $0.isStopped = true } } }

    /// - Returns: False once the node stops.
    private func tick() async -> Bool {
        guard !isStopped else { return false }
        if PointScheduler.obstacleToRecoveryPoints(in: sources.published.current) == nil {
            await scheduler.startIfDue()
            _ = await askLeader(.status)
        }
        return true
    }

    // MARK: Calls between nodes

    package nonisolated var routes: [any NodeCallRoute] {
        [
            Self.cutCall.route { request, _ in await self.respond(to: request) },
            Self.pointCall.route { request, _ in await self.respond(to: request) },
        ]
    }

    private func respond(to request: CutRequest) async -> CutResponse? {
        guard !isStopped else { return nil }
        return await participant.serve(request)
    }

    private func respond(to request: PointRequest) async -> PointStatus? {
        guard !isStopped else { return nil }
        return await scheduler.serve(request)?.shifted(by: Nanoseconds(-now.rawValue))
    }

    /// `nil` if no metadata leader with an object store responds.
    private func askLeader(_ request: PointRequest) async -> PointStatus? {
        guard sources.published.current.featureLevel >= .level2, let leader = await metadata.leader
        else { return nil }
        guard leader != sources.cluster.nodeID else { return await scheduler.serve(request) }
        guard let calls = sources.cluster.localNode.calls(),
            let status = try? await calls.send(
                Self.pointCall,
                request,
                to: leader,
                within: Self.callTimeout
            ).shifted(by: Nanoseconds(now.rawValue))
        else { return nil }
        await scheduler.adopt(status)
        return status
    }

    // MARK: Purges

    /// While this node leads the metadata, new points do not keep older points that name a suspect
    /// object.
    ///
    /// Only a point that has all partitions and all its objects replaces them.
    package func expirePoints(naming suspects: SuspectObjects?) async {
        await scheduler.expirePoints(naming: suspects)
    }

    /// Returns once this node has collected after the point that it is taking, or has just written.
    package func waitForCollection() async { await scheduler.waitForAttempt() }

    // MARK: The admin API

    /// Returns a point whose cut began after this call, once its root is in the store.
    package func takePoint() async -> RecoveryPointOutcome {
        let began = now
        var ticket: CutID?
        while !isStopped, now - began < RecoveryPointOutcome.timeout {
            var failure: String? =
                PointScheduler.obstacleToRecoveryPoints(in: sources.published.current)
                ?? Self.noLeader
            if let status = await askLeader(ticket.map { .point(after: $0) } ?? .newPoint) {
                let after = ticket ?? status.lastCut
                ticket = after
                if let newest = status.newest, newest.cut > after {
                    if let defect = newest.defect { return .failed(reason: defect) }
                    return .written(await withOmittedTopics(newest.summary))
                }
                // An attempt that is under way may still succeed.
                failure = status.failure.flatMap {
                    $0.cut > after && $0.cut == status.lastCut ? $0.reason : nil
                }
            }
            if let failure, now - began >= Self.retryTime {
                return .failed(reason: "no recovery point was written: \(failure)")
            }
            await loop.sleep(for: Self.pollInterval)
        }
        return .failed(
            reason: isStopped
                ? "the node is stopping"
                : "the recovery point is not written yet, as uploads take long; it may still be"
        )
    }

    /// The leader's status only counts omitted topics, as every node polls it; the root has their
    /// names.
    ///
    /// If the root cannot be read now, the point is still written, and the count remains.
    private func withOmittedTopics(_ summary: RecoveryPointSummary) async -> RecoveryPointSummary {
        guard summary.omittedTopics.isEmpty, summary.tieredTopics < summary.topics,
            let id = RecoveryPointID(summary.id),
            let point = try? await RecoveryPoint.read(id, from: sources.bucket.reader)
        else { return summary }
        return RecoveryPointSummary(point)
    }

    private static let noLeader = "no metadata leader with an object store responds"

    package func listPoints() async -> RecoveryPointListing {
        let source = sources.bucket.reader
        var (points, unreadable): ([RecoveryPointSummary], [String]) = ([], [])
        var kept: [RecoveryPointID]?
        do throws(ObjectStoreError) {
            for id in try await sources.bucket.points().reversed()
            where kept?.contains(id) ?? true {
                do throws(ObjectStoreError) {
                    let point = try await RecoveryPoint.read(id, from: source)
                    points.append(.init(point))
                    kept = kept ?? point.predecessors
                } catch {
                    if error.reason == .notFound { continue }
                    guard error.reason == .damaged else { throw error }
                    unreadable.append("\(error)")
                }
            }
        } catch {
            return .failed(reason: "\(error)")
        }
        return .listed(points, unreadable: unreadable)
    }

    package func sampleMetrics() async {
        metrics.age.set(Int(age(await scheduler.status).wholeSeconds))
    }

    private func age(_ status: PointStatus) -> Nanoseconds {
        now - (status.newest?.began ?? startTime)
    }

    /// Describes the faults of the cluster's recovery points, as sentences.
    package func issues() async -> [String] {
        let reported = await askLeader(.status)
        let status = await scheduler.status
        var issues = [status.newest?.defect, status.collectionFailure].compactMap { $0 }
        let age = age(status)
        guard age > 2 * interval + Self.overdueMargin else { return issues }
        let reason =
            PointScheduler.obstacleToRecoveryPoints(in: sources.published.current)
            ?? (reported == nil ? Self.noLeader : status.failure?.reason ?? "uploads are under way")
        issues.append("no recovery point for \(age.wholeSeconds) seconds: \(reason)")
        return issues
    }
}
