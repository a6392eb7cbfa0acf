import Admin
import Broker
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import LogStorage
import ObjectStorage
import Operations
import Platform
import Simulator

/// Plays the operator of a cluster with an object store, and checks the bucket's invariants.
final class BackupWorkload: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    /// Each check decodes all records of a point.
    private static let maxCheckedPoints = 5
    private static let pollInterval = Int64.milliseconds(100)

    private let world: ClusterWorld
    private let bucket: AuditedBucket
    private var generator: ClusterGenerator
    private let requestPace: Int
    /// The newest point that a response has named.
    private var acknowledged: (id: RecoveryPointID, requestedAt: Int)?
    private var lastFailure = "no request got a response"
    /// Later points lack what the run has deleted at its end, and are not checked.
    private var lastCheckedEvent = Int.max

    /// `nil` in a run without a store.
    init?(in world: ClusterWorld) {
        guard let bucket = world.bucket else { return nil }
        self.world = world
        self.bucket = bucket
        generator = world.simulation.makeGenerator()
        requestPace = [1_000, 4_000, 15_000][generator.below(3)]
    }

    func begin() {
        let seeker = TimeSeeker(in: world)
        Task(executorPreference: world.clients.loops[0]) { await seeker.run() }
        repeatUntilHealed(withinMilliseconds: requestPace) { $0.requestPoint() }
        repeatUntilHealed(withinMilliseconds: 1_000) { $0.probe() }
        if world.origin != nil, generator.chance(2, in: 3) {
            repeatUntilHealed(withinMilliseconds: 1_500) { $0.requestTakeover() }
        }
    }

    /// Without a takeover, a restored cluster waits until its predecessor has stopped writing.
    private func requestTakeover() {
        guard bucket.store.objects[Bucket.ownerKey(world.incarnation)] == nil,
            let node = world.nodes.first(where: \.isUp), let admin = node.node?.admin,
            let loop = node.platform?.loops[0]
        else { return }
        Task(executorPreference: loop) { [world] in
            let outcome = await admin.takeOverBucket()
            world.narrate("node \(node.id) is asked to take the prefix over: \(outcome)")
        }
    }

    private func repeatUntilHealed(
        withinMilliseconds pace: Int,
        _ body: @escaping (BackupWorkload) -> Void
    ) {
        let drawn = Int64.milliseconds(Int64(generator.below(pace)))
        guard let delay = world.course.delay(of: drawn, at: world.simulation.clock.now) else {
            return
        }
        world.simulation.after(delay) { [weak self] in
            guard let self, !world.isHealed else { return }
            body(self)
            repeatUntilHealed(withinMilliseconds: pace, body)
        }
    }

    func probe() {
        for node in world.nodes { TieringProbe(world: world, bucket: bucket).look(at: node) }
    }

    // MARK: Recovery points

    /// Asks some node for a point; the returned closure says whether the node has responded.
    @discardableResult
    private func requestPoint() -> () -> Bool {
        let nodes = world.nodes.filter(\.isUp)
        guard !nodes.isEmpty else { return { true } }
        let node = nodes[generator.below(nodes.count)]
        guard let admin = node.node?.admin, let loop = node.platform?.loops[0] else {
            return { true }
        }
        let (requestedAt, isCompleted) = (world.history.count, Flag())
        Task(executorPreference: loop) { [self] in
            take(await admin.takeRecoveryPoint(), from: node, requestedAt: requestedAt)
            isCompleted.isSet = true
        }
        return { isCompleted.isSet }
    }

    private func take(_ outcome: RecoveryPointOutcome, from node: SimulatedNode, requestedAt: Int) {
        guard !world.isOver else { return }
        guard case .written(let summary) = outcome, let id = RecoveryPointID(summary.id) else {
            lastFailure = "\(outcome)"
            return world.narrate("node \(node.id) takes no recovery point: \(outcome)")
        }
        bucket.expect(id, requestedAt: requestedAt)
        if let topic = bucket.points.last(where: { $0.root.id == id })?.partlyOmittedTopics.first {
            lastFailure = "recovery point \(id) omits a partition of \(topic)"
            return
        }
        acknowledged = (id, max(requestedAt, acknowledged?.requestedAt ?? 0))
    }

    /// Whether every partition must have a leader once the faults are healed.
    var hasAllDisks: Bool {
        !world.nodes.contains { $0.isWiped || $0.isReplaced || $0.isRolledBack }
    }

    /// Runs until a point is written that was requested from now on; the faults must be healed.
    @discardableResult
    func awaitPoint() -> Bool {
        let simulation = world.simulation
        let seconds: Int64 = hasAllDisks ? 120 : 3
        let deadline = simulation.clock.now + .seconds(seconds)
        let (before, begin) = (acknowledged?.id, world.history.count)
        while simulation.clock.now < deadline {
            _ = simulation.run(for: deadline - simulation.clock.now, until: requestPoint())
            if let acknowledged, acknowledged.id != before, acknowledged.requestedAt >= begin {
                return true
            }
            _ = simulation.run(for: Self.pollInterval)
        }
        if hasAllDisks {
            world.report(.notConverged, "no recovery point within \(seconds) s: \(lastFailure)")
        }
        return false
    }

    /// The points that a restore can choose from, oldest first.
    ///
    /// The clients need their topics, which a point from the cluster's first seconds may lack.
    var restorablePoints: [WrittenPoint] {
        let needed = Set(world.topics.map(\.name))
        return bucket.keptPoints.filter {
            $0.isWhole && !$0.hasGaps && $0.partlyOmittedTopics.isEmpty
                && needed.isSubset(of: $0.root.topics.map(\.name))
        }
    }

    /// Checks some of the cluster's points against its history, and always `restored`.
    func checkPoints(restored: WrittenPoint? = nil) {
        var points = bucket.points.filter {
            $0.root.id.incarnation == world.incarnation && $0.isWhole
                && $0.writtenAt <= lastCheckedEvent && !bucket.pointsOfCopies.contains($0.root.id)
        }
        for point in points { checkOmissions(of: point) }
        points.removeAll { !$0.partlyOmittedTopics.isEmpty }
        let always = restored?.root.id ?? points.last?.root.id
        let others = points.filter { $0.root.id != always }.shuffled(using: &generator)
        points = points.filter { $0.root.id == always } + others.prefix(Self.maxCheckedPoints - 1)
        guard !points.isEmpty else { return }
        let checker = RecoveryPointChecker(world.history, compacted: world.compactedTopics)
        for point in points {
            world.add(checker.check(point.state))
            checkStarts(of: point)
        }
    }

    private func checkOmissions(of point: WrittenPoint) {
        let omitted = point.partlyOmittedTopics
        for topic in world.topics
        where topic.tiering?.course == .fromCreation && omitted.contains(topic.name) {
            world.report(
                .acknowledgedRecordLost,
                "recovery point \(point.root.id) omits a partition of the tiered topic \(topic.name)"
            )
        }
    }

    /// A point has all records of a tiered topic that nobody has deleted.
    private func checkStarts(of point: WrittenPoint) {
        for (partition, manifest) in point.manifests.sorted(by: { $0.key < $1.key }) {
            let isTiered = world.topics.contains {
                $0.name == partition.topic && $0.tiering?.course == .fromCreation
            }
            let lastGap = manifest.extents.last { $0.content == nil }
            let start = (lastGap?.offsets.upperBound ?? manifest.offsets.lowerBound).rawValue
            guard isTiered || manifest.isComplete, let latest = world.latestStart(of: partition),
                start > latest
            else { continue }
            world.report(
                .acknowledgedRecordLost,
                "recovery point \(point.root.id) has \(partition) from \(start), and nothing deleted"
                    + " records from \(latest) on"
            )
        }
    }

    // MARK: The end

    /// Deletes a topic of the idle cluster; its objects must go, and all that no point names.
    func awaitCollection() {
        probe()
        guard awaitPoint(), world.shape.objectStorage?.keptPoints != ObjectStoragePlan.allPoints
        else { return }
        lastCheckedEvent = world.history.count
        let topic = world.topics[generator.below(world.topics.count)].name
        let before = bucket.store.objects.keys.filter { !$0.hasPrefix(Bucket.ownersPrefix) }
        // Those that it shares with other topics must be repacked.
        let manifests = bucket.points.last?.manifests.filter { $0.key.topic == topic } ?? [:]
        let doomed = Set(manifests.values.flatMap(\.extents).compactMap(\.content?.object.key))
        guard delete(topic), purgeActs() else { return }
        let deadline = world.simulation.clock.now + .seconds(60)
        var leaked = before
        while world.simulation.clock.now < deadline {
            guard awaitPoint(), let newest = bucket.points.last else { return }
            leaked = before.filter {
                bucket.store.objects[$0] != nil
                    && (doomed.contains($0) || !newest.keys.contains($0))
            }
            if leaked.isEmpty { return }
            if hasPredecessorGoneOn { requestTakeover() }
            _ = world.simulation.run(for: Self.pollInterval)
        }
        world.report(
            .objectLeaked,
            "\(leaked.count) objects are left that nothing names or that hold records of \(topic),"
                + " such as \(leaked.sorted().prefix(3))"
        )
    }

    /// Whether the first cluster took a point after the restore, so that only an operator takes over.
    private var hasPredecessorGoneOn: Bool {
        guard let claim = bucket.store.objects[OwnerListing.provisionalKey(world.incarnation)]
        else { return false }
        let newest = bucket.points.map(\.root.id).filter { $0.incarnation < world.incarnation }
            .max()
        return OwnerListing.lines(of: claim).last != newest?.description
    }

    /// Acts keep objects that no point names; with a short `undo.retention.ms` they expire instead.
    private func purgeActs() -> Bool {
        guard world.shape.undoRetention == nil || world.clocks == .jumped else { return true }
        let (calls, isDone) = (UndoCalls(client: SimulatedClient("purger", in: world)), Flag())
        Task(executorPreference: world.clients.loops[0]) {
            await calls.purgeAll()
            isDone.isSet = true
        }
        if world.simulation.run(for: .seconds(60), until: { isDone.isSet }) { return true }
        world.report(.notConverged, "the acts are not purged within 60 s")
        return false
    }

    private func delete(_ topic: String) -> Bool {
        let client = Operator(in: world)
        for _ in 0..<10 {
            Task(executorPreference: world.clients.loops[0]) { await client.delete(topic) }
            let isGone = world.simulation.run(for: .seconds(10)) {
                world.nodes.allSatisfy { $0.image.topic(topic) == nil }
            }
            if isGone { return true }
        }
        world.report(.notConverged, "\(topic) is not deleted within 100 s")
        return false
    }
}
