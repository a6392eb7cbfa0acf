import Admin
import ClusterMetadata
import ControlPlane
import Coordination
import KafkaClient
import KafkaProtocol
import KafkaWire
import Mirroring
import NodeCore
import Partitions
import Platform
import ServerDefaults

/// The control plane of links on one node: starts each job when it is due, and serves the admin API.
///
/// Every job is a task of its own, so a source that hangs holds up neither a failover nor another link.
package actor LinkService: LoopActor, LinkBackend {
    private enum Job: Hashable {
        case monitor
        case follow(KafkaUUID)
        case rejoin(KafkaUUID)
        case promote(KafkaUUID, startedAt: WallTime, isCommitting: Bool)
    }

    private static let monitorInterval = Nanoseconds.milliseconds(500)
    /// Before a step of a cut-over is tried again; writers may be waiting, so the first are short.
    private static let retryPauses: [Milliseconds] = [2, 5, 10, 20, 20, 50, 50, 100, 100, 200]

    package nonisolated let loop: EventLoop
    private let context: LinkContext
    private let monitor: LinkMonitor
    private let syncInterval: Nanoseconds
    private var followers: [KafkaUUID: (link: ClusterLink, follower: LinkFollower)] = [:]
    private var running: Set<Job> = []
    /// A job without an entry is due.
    private var due: [Job: MonotonicTime] = [:]
    private var waits: [Job: (reasons: [String], attempts: Int)] = [:]
    private var timer: LoopTimer?
    /// Whether the last check of the monitor saw a link, whose conditions the next may have to end.
    private var hadLinks = false
    private var isStopped = false

    package init(
        settings: LinkSettings,
        staticConfigs: [String: String],
        cluster: ClusterState,
        cache: MetadataCache,
        mirrors: NodeMirrors,
        positions: PositionImporter,
        mirroredPositions: MirroredPositionServer,
        metrics: MetricsRegistry
    ) {
        loop = cluster.loop
        syncInterval = settings.options.syncIntervalMilliseconds.inNanoseconds
        let connector = SourceConnector(published: cluster.published, settings: settings)
        let local = LocalMirrors(
            cluster: cluster,
            mirrors: mirrors,
            lastBatches: LastBatches(cluster: cluster, connector: connector),
            board: LinkIssues()
        )
        context = LinkContext(
            cluster: cluster,
            cache: cache,
            staticConfigs: staticConfigs,
            connector: connector,
            mirrors: ClusterMirrors(cluster: cluster, local: local),
            positions: positions,
            mirroredPositions: mirroredPositions
        )
        monitor = LinkMonitor(context, metrics: metrics)
    }

    /// From now on the node's mirrors fetch.
    package func start(calls: NodeCallRouter, gate: any ProduceAdmitting) async {
        calls.register(context.mirrors.local)
        calls.register(context.positions)
        calls.register(context.mirroredPositions)
        calls.register(context.positions.deliveries)
        calls.register(context.findings)
        await context.mirrors.local.mirrors.start(sources: context.connector, gate: gate)
        await context.cluster.metadata.addObserver(Watch(service: self))
        schedule()
    }

    package func stop() {
        isStopped = true
        schedule()
    }

    /// Holds the service weakly, since the metadata service retains its observers and this service
    /// retains it.
    private struct Watch: MetadataObserver {
        weak var service: LinkService?

        func imageChanged(_ delta: MetadataDelta, in metadata: MetadataService) {
            if delta.linksChanged { service?.wake() }
        }

        func leadershipChanged(isLeader: Bool) { service?.wake() }
    }

    private nonisolated func wake() { loop.execute { self.onLoop { $0.schedule() } } }

    // MARK: Jobs

    private var now: MonotonicTime { loop.clock.monotonic }

    /// Without links no timer runs.
    private func schedule() {
        timer.take()?.cancel()
        let image = context.image
        let isLeader = context.leaderEpoch != nil
        let led = isLeader && !isStopped && !image.isRestoring ? image.links.all : []
        for (id, entry) in followers where !led.contains(where: { $0.id == id }) {
            entry.follower.onLoop { $0.disconnect() }
            followers[id] = nil
        }
        board.keep(only: led.map(\.id))
        context.stillness.keep(only: image.links.all.map(\.id))
        guard !isStopped else { return }
        var wanted: Set<Job> = []
        if hadLinks || !image.links.all.isEmpty {
            wanted.insert(.monitor)
            run(.monitor, pause: Self.monitorInterval) { service in
                service.hadLinks = !image.links.all.isEmpty
                await service.monitor.checkIfDue(isLeader: isLeader)
            }
        }
        for link in led { wanted.formUnion(startJobs(of: link, in: image)) }
        due = due.filter { wanted.contains($0.key) }
        waits = waits.filter { wanted.contains($0.key) }
        guard let next = due.values.min() else { return }
        timer = loop.schedule(in: max(1, next - now)) { [weak self] in
            self?.onLoop { $0.schedule() }
        }
    }

    private var board: LinkIssues { context.mirrors.local.board }

    private func startJobs(of link: ClusterLink, in image: MetadataImage) -> [Job] {
        let context = context
        let follower = followers[link.id]?.follower ?? LinkFollower(context)
        var jobs: [Job] = []
        let round = Job.follow(link.id)
        if link.state == .active {
            if !running.contains(round), followers[link.id]?.link != link {
                (followers[link.id], due[round]) = ((link, follower), nil)
            }
        } else {
            followers[link.id] = (link, follower)
            board.update(link.id) { $0.ofFollower = [] }
        }
        var rejoining: [MirroredTopic] = []
        var promotions: [(promotion: Promotion, topics: [MirroredTopic])] = []
        for topic in MirroredTopics(image).all(of: link) {
            if case .rejoining = topic.mirror.state { rejoining.append(topic) }
            guard case .promoting(let promotion) = topic.mirror.state else { continue }
            if let index = promotions.firstIndex(where: { $0.promotion == promotion }) {
                promotions[index].topics.append(topic)
            } else {
                promotions.append((promotion, [topic]))
            }
        }
        if !rejoining.isEmpty {
            let rejoin = Rejoin(context: context, follower: follower, link: link, topics: rejoining)
            jobs.append(step(.rejoin(link.id), of: "rejoin") { try await rejoin.advance() })
        }
        var writersWait = false
        for (promotion, topics) in promotions {
            let cutOver = CutOver(
                context: context,
                follower: follower,
                link: link,
                promotion: promotion,
                topics: topics
            )
            let job = Job.promote(
                link.id,
                startedAt: promotion.startedAt,
                isCommitting: promotion.step == .committing
            )
            jobs.append(step(job, of: "promotion") { try await cutOver.advance() })
            if !promotion.isForced, waits[job]?.attempts ?? 0 < Self.retryPauses.count {
                writersWait = true
            }
        }
        // No round begins during the first attempts of a planned promotion, which would wait for it.
        if link.state == .active, !writersWait {
            jobs.append(round)
            run(round, pause: syncInterval) { _ in await follower.follow(link) }
        }
        if jobs.isEmpty { follower.onLoop { $0.disconnect() } }
        let waiting = jobs.flatMap { waits[$0]?.reasons ?? [] }
        board.update(link.id) { $0.ofCutOver = waiting }
        return jobs
    }

    /// `advance` returns what it waits for.
    private func step(
        _ job: Job,
        of subject: String,
        _ advance: @escaping @Sendable () async throws -> [String]
    ) -> Job {
        let attempts = min(waits[job]?.attempts ?? 0, Self.retryPauses.count - 1)
        run(job, pause: Self.retryPauses[attempts].inNanoseconds) { service in
            var found: [String]
            do {
                found = try await advance()
            } catch {
                found = [message(of: error)]
            }
            let reasons = found.abridged(to: 10).map { "the \(subject) waits: \($0)" }
            service.waits[job] = (reasons, attempts + 1)
        }
        return job
    }

    private func run(
        _ job: Job,
        pause: Nanoseconds,
        _ body: @escaping @Sendable (isolated LinkService) async -> Void
    ) {
        guard due[job] ?? .min <= now, running.insert(job).inserted else { return }
        due[job] = nil
        Task(executorPreference: loop) {
            await body(self)
            await self.finished(job, pause: pause)
        }
    }

    private func finished(_ job: Job, pause: Nanoseconds) {
        running.remove(job)
        due[job] = now + pause
        schedule()
    }

    // MARK: The admin API

    package func respond(
        to request: LinkRequest,
        for audience: LinkAudience = .unrestricted
    ) async throws(ConsoleError) -> JSONValue {
        do {
            return try await LinkAdmin(context: context, audience: audience).respond(to: request)
        } catch let error as ConsoleError {
            throw error
        } catch let failure as MetadataError {
            throw ConsoleError(Self.status(of: failure.code), failure.message)
        } catch let error as ClientError {
            throw ConsoleError(502, "the source cannot be used: \(message(of: error))")
        } catch {
            throw ConsoleError(400, message(of: error))
        }
    }

    private static func status(of code: ErrorCode) -> Int {
        switch code {
        case .invalidRequest: 400
        case .resourceNotFound, .unknownTopicId: 404
        case .duplicateResource, .invalidUpdateVersion, .policyViolation: 409
        default: 503
        }
    }
}
