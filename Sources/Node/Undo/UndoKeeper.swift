import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaWire
import NodeCore
import Partitions
import Platform

/// On the metadata's leader, completes the undos and purges that have begun, and expires acts.
///
/// Every step can be repeated, so the next leader goes on where this one stopped. Each job is a task
/// of its own: a partition without a leader holds up only the undo that needs it.
package actor UndoKeeper: LoopActor, MetadataObserver {
    private enum Job: Hashable {
        case expire
        case erase
        case undo(topicID: KafkaUUID)
    }

    private static let log = Logger("undo")
    private static let retryInterval = Nanoseconds.milliseconds(400)
    /// The longest time between two checks, so that a change of the clock is noticed.
    private static let maxInterval = Nanoseconds.seconds(30)
    /// Above the default of `transaction.max.timeout.ms`.
    private static let transactionTimeout = Nanoseconds.seconds(16 * 60)

    package nonisolated let loop: EventLoop
    private let cluster: ClusterState
    private let parts: UndoParts
    private let limiter: LogLimiter
    private var isLeader = false
    private var isStopped = false
    private var running: Set<Job> = []
    /// By act, since when all partitions of its topic respond, and one has an open transaction.
    private var openSince: [Int64: MonotonicTime] = [:]
    private var timer: LoopTimer?

    package init(cluster: ClusterState, parts: UndoParts) {
        loop = cluster.loop
        self.cluster = cluster
        self.parts = parts
        limiter = LogLimiter(every: .seconds(60), clock: cluster.loop.clock)
    }

    package func start() async { await cluster.metadata.addObserver(WeakObserver(self)) }

    package func stop() {
        isStopped = true
        timer?.cancel()
    }

    package nonisolated func imageChanged(_ delta: MetadataDelta, in metadata: MetadataService) {
        if delta.actsChanged || delta.brokerConfigsChanged { onLoop { $0.check() } }
    }

    package nonisolated func leadershipChanged(isLeader: Bool) {
        onLoop {
            $0.isLeader = isLeader
            $0.check()
        }
    }

    private func check() {
        timer?.cancel()
        let image = cluster.image
        guard isLeader, !isStopped, image.undo.count > 0 else { return }
        let clock = cluster.localNode.clusterClock
        let (mayExpire, now) = (clock.mayExpire(after: UndoPolicy(image).retention), clock.now)
        var delay = Self.maxInterval
        for act in image.undo.inProgress {
            start(act.isPurging ? .erase : .undo(topicID: act.topicID))
        }
        if let next = image.undo.nextToExpire {
            let left = UndoPolicy(image).expiry(of: next).rawValue &- now.rawValue
            if UndoPolicy(image).retention == 0 || mayExpire && left <= 0 {
                start(.expire)
            } else {
                delay = min(delay, mayExpire ? .milliseconds(min(left, 3_600_000)) : .seconds(1))
            }
        }
        timer = loop.schedule(in: delay) { [weak self] in self?.onLoop { $0.check() } }
    }

    private func start(_ job: Job) {
        guard running.insert(job).inserted else { return }
        Task(executorPreference: loop) { await self.run(job) }
    }

    private func run(_ job: Job) async {
        let isDone =
            switch job {
            case .expire: await expire()
            case .erase: await erase()
            case .undo(let topicID): await undoActs(of: topicID)
            }
        if !isDone { await loop.sleep(for: Self.retryInterval) }
        running.remove(job)
        check()
    }

    /// Returns false, so that a pause follows: by the controller's time the act may not be due yet.
    private func expire() async -> Bool {
        _ = await write(.expire)
        return false
    }

    private func erase() async -> Bool {
        let acts = cluster.image.undo.inProgress.filter(\.isPurging)
        let awaited = await parts.eraser.eraseEach(acts)
        return await finish(acts.filter { awaited[$0.id] == nil }) && awaited.isEmpty
    }

    /// Hidden records come first, since a compaction's copy takes its start from its source.
    private func undoActs(of topicID: KafkaUUID) async -> Bool {
        let image = cluster.image
        let acts = image.undo.acts(of: topicID).filter(\.isUndoing)
        var hiding = acts.filter(\.movesStart)
        // The undo of an earlier act may have begun while that of later ones was under way.
        while !hiding.isEmpty {
            let first = hiding.lastIndex { image.undo.positions(of: $0.id).isDecided } ?? 0
            let together = Array(hiding[first...])
            guard await reveal(together, in: topicID), await finish(together) else {
                return false
            }
            hiding.removeSubrange(first...)
        }
        var isDone = true
        for act in acts where !act.movesStart {
            if await !complete(act, in: image) { isDone = false }
        }
        return isDone
    }

    /// The records come first: a group that went back before them would jump again.
    private func reveal(_ undone: [UndoAct], in topicID: KafkaUUID) async -> Bool {
        let (acts, first) = (undone.map(\.id), undone[0].id)
        precondition(undone.allSatisfy(\.isUndoing), "acts \(acts) are revealed without an undo")
        guard let topic = cluster.image.storedTopic(topicID) else { return true }
        var positions: ActPositions { cluster.image.undo.positions(of: first) }
        if cluster.image.featureLevel >= .level5, !positions.isDecided {
            let partitions = await parts.records.describe([topic])[topicID] ?? []
            let ranges = partitions.compactMap { $0?.offsets(returningWith: acts) }
            guard ranges.count == topic.partitions.count,
                await write(.setPositions(act: first, .rewinding(ranges))), positions.isDecided
            else { return false }
        }
        guard await parts.records.reveal(acts, in: topic) else { return false }
        guard case .rewinding(let ranges) = positions else { return true }
        return await parts.positions.rewind(RewindScope(.records(ranges), of: topicID, acts: acts))
    }

    private func complete(_ act: UndoAct, in image: MetadataImage) async -> Bool {
        guard let topic = act.keptTopicID.flatMap({ image.storedTopic($0) }) else {
            return await finish([act])
        }
        if case .undoing(let name?) = act.state {
            let markers = image.undo.deferredMarkers(of: act.id)
            guard await parts.markers.deliver(markers, to: topic),
                await prepareReturn(of: topic, for: act, as: name)
            else { return false }
            return await write(.finish(act: act.id, markers: Int32(markers.count)))
        }
        // A copy that gets no name is dropped only if its source has lost nothing.
        guard let found = await parts.copies.describe(act) else { return false }
        return await write(found.isCompacted ? .keepCopy(act: act.id) : .finish(act: act.id))
    }

    /// The positions come first: a consumer that found the topic without them would reset its own.
    private func prepareReturn(
        of topic: MetadataImage.Topic,
        for act: UndoAct,
        as name: String
    ) async -> Bool {
        if case .compaction = act.kind {
            guard await parts.copies.finish(act) else { return false }
        } else {
            guard await hasItsMarkers(topic, of: act, keepsName: name == act.topic) else {
                return false
            }
        }
        guard await parts.positions.restore(act, as: name) else { return false }
        return await parts.positions.rewind(
            RewindScope(.topic(name: name), of: topic.id, acts: [act.id])
        )
    }

    /// Markers find a deleted topic only through its act, unless it returns under its own name.
    ///
    /// The wait is bounded: a transaction that hangs can be aborted only once the topic is back.
    private func hasItsMarkers(
        _ topic: MetadataImage.Topic,
        of act: UndoAct,
        keepsName: Bool
    ) async -> Bool {
        let partitions = await parts.records.describe([topic])[topic.id] ?? [nil]
        let now = loop.clock.monotonic
        let since = openSince.removeValue(forKey: act.id) ?? now
        guard !partitions.contains(where: { $0 == nil }) else { return false }
        guard !keepsName, partitions.contains(where: { $0?.hasOpenTransactions == true }),
            now - since < Self.transactionTimeout
        else { return true }
        openSince[act.id] = since
        return false
    }

    private func finish(_ acts: [UndoAct]) async -> Bool {
        for act in acts.reversed() {
            precondition(act.state != .kept, "act \(act.id) ends without an undo or a purge")
            guard await write(.finish(act: act.id)) else { return false }
        }
        return true
    }

    /// After a failure the job runs again, and its act stays listed as in progress.
    private func write(_ command: UndoCommand) async -> Bool {
        guard !isStopped else { return false }
        do {
            try await cluster.metadata.write(MetadataCommand(.undo(command))).requireDone()
            return true
        } catch {
            guard isLeader, !isStopped else { return false }
            limiter.limited { suppressed in
                Self.log.warning(
                    "a step of an undo, a purge or an expiry cannot be recorded; retrying",
                    ["error": error.message, "suppressed": "\(suppressed)"]
                )
            }
            return false
        }
    }
}

/// Lets the metadata service, which retains its observers, call one that holds the service.
final class WeakObserver: MetadataObserver, @unchecked Sendable {
    // Unchecked: the reference never changes but to `nil`.
    private weak var observer: (any MetadataObserver & AnyObject)?

    init(_ observer: any MetadataObserver & AnyObject) { self.observer = observer }

    func imageChanged(_ delta: MetadataDelta, in metadata: MetadataService) {
        observer?.imageChanged(delta, in: metadata)
    }

    func leadershipChanged(isLeader: Bool) { observer?.leadershipChanged(isLeader: isLeader) }
}
