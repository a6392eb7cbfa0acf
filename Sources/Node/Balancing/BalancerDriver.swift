import ClusterMetadata
import ControlPlane
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import ReplicaPlanning

/// Runs the ``Balancer``'s rounds while this node leads the metadata.
actor BalancerDriver: LoopActor {
    /// What a leader knows beyond the metadata; the next leader starts without it.
    private struct Leadership {
        let number: Int
        var balancer = Balancer()
        var traffic = TrafficAverages()
        var deadlines: [UInt64: RunningMoves.Deadline] = [:]
        var recent: [BalancerStatus.Entry] = []
        var forecastDue = MonotonicTime.min
        /// The moves under way after the last round.
        var running = 0
    }

    private static let maxRecent = 50
    /// The rates are averaged over so many intervals.
    private static let averagedIntervals: Int64 = 10

    nonisolated let loop: EventLoop
    private let collector: LoadCollector
    private let reporter: BalancerReporter
    private var settings: BalancerSettings
    private var leadership: Leadership?
    private var leaderships = 0
    private var isStopped = false
    private var timer: (due: MonotonicTime, timer: LoopTimer)?
    private var isInRound = false
    private var lastStatus: (task: Task<BalancerStatus, Never>, validUntil: MonotonicTime)?
    /// Every node keeps these times, so that a new leader does not begin the wait again.
    private var fenced: [NodeID: (epoch: BrokerEpoch, since: MonotonicTime)] = [:]

    private var cluster: ClusterState { collector.cluster }
    private var now: MonotonicTime { loop.clock.monotonic }
    private var interval: Nanoseconds { settings.intervalMilliseconds.inNanoseconds }

    /// `nil` unless this node leads.
    var traffic: TrafficAverages? { leadership?.traffic }

    init(_ collector: LoadCollector, metrics: MetricsRegistry) {
        (loop, self.collector) = (collector.cluster.loop, collector)
        reporter = BalancerReporter(collector.cluster, metrics: metrics)
        settings = BalancerSettings(collector.cluster.image, staticBroker: collector.staticConfigs)
    }

    func start() async {
        follow(brokersChanged: true)
        await cluster.metadata.addObserver(WeakObserver(driver: self))
    }

    func stop() {
        isStopped = true
        lead(false)
    }

    /// The metadata service retains its observers, and the driver retains the service.
    private struct WeakObserver: MetadataObserver {
        weak let driver: BalancerDriver?

        func leadershipChanged(isLeader: Bool) { driver?.onLoop { $0.lead(isLeader) } }

        func imageChanged(_ delta: MetadataDelta, in metadata: MetadataService) {
            let brokersChanged = !delta.brokers.isEmpty || !delta.removedBrokers.isEmpty
            driver?.onLoop { $0.follow(brokersChanged: brokersChanged) }
        }
    }

    // MARK: Events

    private func lead(_ isLeader: Bool) {
        leaderships += 1
        leadership = isLeader && !isStopped ? Leadership(number: leaderships) : nil
        timer?.timer.cancel()
        (timer, lastStatus) = (nil, nil)
        reporter.report(nil)
        // The nodes that return with the majority need this time to be unfenced.
        schedule(after: interval)
    }

    private func follow(brokersChanged: Bool) {
        let (image, earlier) = (cluster.image, settings)
        settings = BalancerSettings(image, staticBroker: collector.staticConfigs)
        lastStatus = nil
        if brokersChanged {
            // A node that ends because of its failed disk does not begin the wait again.
            let failed = cluster.localNode.failedDisks.all
            fenced = image.brokers.filter(\.isFenced).reduce(into: [:]) { times, broker in
                let known = fenced[broker.id]
                times[broker.id] =
                    known?.epoch == broker.epoch
                    ? known : (broker.epoch, failed[broker.id]?.since ?? now)
            }
        }
        guard let running = leadership?.running else { return }
        let isNews = settings != earlier || brokersChanged && (running > 0 || reporter.isWarning)
        if isNews { leadership?.forecastDue = .min }
        if isNews || running > 0 && image.balancer.moves.count <= running / 2 { scheduleSoon() }
    }

    private func scheduleSoon() { schedule(after: min(interval, .seconds(1))) }

    private func schedule(after delay: Nanoseconds) {
        guard leadership != nil, cluster.network != nil, now + delay < timer?.due ?? .max else {
            return
        }
        timer?.timer.cancel()
        timer = (
            now + delay,
            loop.schedule(in: delay) { [weak self] in self?.onLoop { $0.beginRound() } }
        )
    }

    // MARK: Rounds

    private func beginRound() {
        timer = nil
        guard !isInRound else { return scheduleSoon() }
        isInRound = true
        Task(executorPreference: loop) { await self.playRound() }
    }

    private func playRound() async {
        defer {
            isInRound = false
            schedule(after: interval)
        }
        guard let before = leadership, cluster.image.featureLevel >= .level5 else { return }
        let round = await measure(after: before)
        let (balancer, batch, forecast) = await collector.worker.run {
            var balancer = before.balancer
            let (batch, _) = balancer.decide(round)
            return (
                balancer, batch, round.time >= before.forecastDue ? HealingForecast(round) : nil
            )
        }
        guard leadership?.number == before.number else { return }
        leadership?.balancer = balancer
        leadership?.traffic = round.survey.traffic
        leadership?.deadlines = round.moves.deadlines
        if let forecast {
            reporter.report(forecast)
            // It plans the loss of every node, which in a large cluster is too dear for each round.
            leadership?.forecastDue = now + min(interval, 10 * (now - round.time))
        }
        let steps = await Self.commit(batch, of: round, in: cluster.metadata)
        guard var after = leadership, after.number == before.number else { return }
        for step in steps {
            guard var entry = BalancerStatus.Entry(step.move, of: step.group, in: round.survey)
            else { continue }
            reporter.report(step.kind, entry)
            entry.startedAt = loop.clock.wall
            if step.kind == .start {
                after.recent = after.recent.suffix(Self.maxRecent - 1) + [entry]
            }
        }
        after.running = cluster.image.balancer.moves.count
        (leadership, lastStatus) = (after, nil)
        if !steps.isEmpty, after.running == 0 { scheduleSoon() }
    }

    private func measure(after known: Leadership) async -> BalancerRound {
        let (image, settings, time) = (cluster.image, settings, now)
        let failed = cluster.localNode.failedDisks.all
        let downSince = fenced.mapValues(\.since).merging(
            failed.mapValues(\.since),
            uniquingKeysWith: min
        )
        let window = Self.averagedIntervals * interval
        let reports = await collector.collect(in: image)
        return await collector.worker.run {
            var traffic = known.traffic
            traffic.add(reports, at: time, window: window)
            let survey = ClusterSurvey(
                image,
                reports,
                failedDisks: Set(failed.keys),
                traffic: traffic
            )
            return BalancerRound(
                survey,
                settings,
                downSince: downSince,
                deadlines: known.deadlines,
                at: time
            )
        }
    }

    /// Returns the steps that are known to be committed.
    private static func commit(
        _ batch: MoveBatch,
        of round: BalancerRound,
        in metadata: isolated MetadataService
    ) async -> [MoveBatch.Step] {
        var steps: [MoveBatch.Step] = []
        let attempt = await metadata.decide { controller in
            controller.maintain { draft in
                let failedDisks = draft.settings.usage.failedDisks
                draft.settings.usage = round.survey.usage
                draft.settings.usage.failedDisks = failedDisks
                draft.settings.usage.loads = round.planner.loads
                steps = batch.apply(to: &draft)
            }
        }
        return if case .responded = attempt { steps } else { [] }
    }

    // MARK: Status

    /// The result of a trial round, so that it says what the balancer would do now.
    ///
    /// Callers share a trial for ten times its duration, unless the metadata changes.
    func status() async -> BalancerStatus {
        if let lastStatus, now < lastStatus.validUntil { return await lastStatus.task.value }
        let (known, began) = (leadership ?? Leadership(number: 0), now)
        let task = Task(executorPreference: loop) { [self] in
            let (round, time) = (await measure(after: known), loop.clock.wall)
            return await collector.worker.run {
                var balancer = known.balancer
                return BalancerStatus(
                    round,
                    balancer.decide(round).1,
                    recent: known.recent,
                    at: time
                )
            }
        }
        lastStatus = (task, .max)
        let status = await task.value
        if lastStatus?.task == task { lastStatus = (task, now + min(interval, 10 * (now - began))) }
        return status
    }
}
