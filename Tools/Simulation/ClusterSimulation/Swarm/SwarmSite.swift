import Admin
import Broker
import Bytes
import ClusterMetadata
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Links
import Mirroring
import NodeCore
import Operations
import Platform
import Simulator

/// What the clusters of a swarm run share.
final class Swarm: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    let plan: SwarmPlan
    var ledger: SwarmLedger
    /// The registered schemas' texts by id.
    var schemas: [Int: String] = [:]
    /// The records that a dead letter or a restored copy repeats, beyond the reach of a purge.
    var copied: Set<Int> = []
    /// The keys that a ``Reconfiguration`` has changed so far.
    var changedKeys: Set<String> = []
    var accepted = AcceptedJobs()
    /// By offset, when the ``SwarmHTTPConsumer`` last got a tombstone of the changelog.
    var tombstonesOverHTTP: [Int64: Int64] = [:]
    /// The primary's, and the standby's.
    var worlds: [ClusterWorld] = []
    var isPromoted = false

    init(_ plan: SwarmPlan) { (self.plan, ledger) = (plan, SwarmLedger(groups: plan.groups)) }

    /// Whether a topic has cached its writes, and a machine has lost power or failed to sync.
    var mayHaveLostCachedWrites: Bool {
        (plan.has(.caching) || changedKeys.contains("write.caching"))
            && (plan.faults.contains(.syncErrors)
                || worlds.flatMap(\.nodes).contains { $0.disk.boots > 0 })
    }

    /// In the registry's wire format: a zero, the schema's id, and the record's name.
    func value(of entry: SwarmLedger.Entry) -> ByteSlice? {
        guard !entry.isTombstone else { return nil }
        var value = ByteWriter()
        value.write(Int8(0))
        value.write(Int32(schemas.keys.max() ?? 0))
        value.write(UndoLedger.value(named: "\(entry.id)"))
        return value.finishContiguous()
    }
}

/// One cluster of a swarm run, as its operator sees it, and its faults.
final class SwarmSite: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    let swarm: Swarm
    let world: ClusterWorld
    let requests: UndoRequests
    /// `nil` if the balancer has its default timers, which outlast most of a run.
    private(set) lazy var balancer = SwarmBalancer(at: self)
    /// `nil` if the nodes send each other all records directly.
    private(set) lazy var bucketReplication = SwarmBucketReplication(at: self)
    /// `nil` in a run without tables.
    private(set) var tables: SwarmTables?
    /// Scheduled faults refer to their injector until the simulation ends.
    private(set) var injectors: [FaultInjector]
    /// Whether every replica has been in sync since the last faults.
    private(set) var hasRecovered = false
    /// The changes of this round.
    var reconfigurations: [Reconfiguration] = []
    /// The ranges of cached records whose loss the health has named.
    private var losses: [TopicPartition: Set<Range<Int64>>] = [:]

    init(_ world: ClusterWorld, of swarm: Swarm) {
        (self.swarm, self.world, injectors) = (swarm, world, [FaultInjector(world)])
        requests = UndoRequests("operator", in: world)
        world.isHealed = true
        tables = SwarmTables(at: self)
    }

    var plan: SwarmPlan { swarm.plan }
    /// Whether the run began with this cluster.
    var isPrimary: Bool { world.shape.incarnation == 1 }
    var client: SimulatedClient { requests.client }
    var calls: UndoCalls { UndoCalls(client: client) }
    var now: Int64 { world.simulation.clock.now }
    var day: Int { Int(now / SwarmPlan.day) }
    var store: SimulatedObjectStore? { world.shape.backupStore as? SimulatedObjectStore }

    func chance(oneIn count: Int) -> Bool { client.generator.chance(1, in: count) }
    func choose<Value>(_ values: [Value]) -> Value { values[client.generator.below(values.count)] }

    func fail(_ rule: HistoryViolation.Rule, _ what: String) -> Abandoned {
        world.report(rule, what)
        return Abandoned()
    }

    /// Repeats a step until it names no obstacle, for up to 45 seconds after the faults.
    func eventually(
        _ rule: HistoryViolation.Rule = .notConverged,
        _ step: () async -> String?
    ) async throws(Abandoned) {
        var (waited, last) = (Int64(0), now)
        var pause = Int64.milliseconds(50)
        while let obstacle = await step() {
            // Time that the simulation has skipped does not count.
            (waited, last) = (world.isHealed ? waited + min(now - last, .seconds(3)) : 0, now)
            guard waited < .seconds(45) else { throw fail(rule, obstacle) }
            await client.loop.sleep(nanoseconds: pause)
            pause = min(2 * pause, waited < .seconds(10) ? .milliseconds(400) : .seconds(2))
        }
    }

    /// Repeats a request until it has a result.
    func obtain<Value>(_ what: String, _ step: () async -> Value?) async throws(Abandoned) -> Value
    {
        var value: Value?
        try await eventually {
            value = await step()
            return value == nil ? "no success: \(what)" : nil
        }
        guard let value else { throw Abandoned() }
        return value
    }

    func topic(_ name: String) async -> UndoRequests.Topic? {
        await requests.topics()?.first { $0.name == name }
    }

    @discardableResult
    func create(_ name: String) async throws(Abandoned) -> UndoRequests.Topic {
        try await obtain("creating \(name)") {
            let count = plan.partitions(of: name).count
            await requests.create(name, partitions: count, configs: configs(of: name))
            return await topic(name)
        }
    }

    /// The settings that a topic is created with.
    func configs(of topic: String) -> [SwarmPlan.Config] {
        let ofTable = plan.topics.contains(topic) ? tables?.configsAtCreation : nil
        return plan.configs(of: topic) + (bucketReplication?.configs ?? []) + (ofTable ?? [])
    }

    /// The swarm's local limits keep nothing that is uploaded.
    func limitsLocalRetention(of topic: String) -> Bool {
        var values = Dictionary(configs(of: topic).map { ($0.name, $0.value) }) { $1 }
        for change in reconfigurations.filter({ $0.name == topic }).flatMap(\.changes) {
            values[change.key] = change.value
        }
        return ["local.retention.bytes", "local.retention.ms"].contains {
            values[$0] ?? "-2" != "-2"
        }
    }

    func delete(_ topic: UndoRequests.Topic) async throws(Abandoned) {
        world.deletes(topic.name)
        try await eventually {
            _ = await requests.delete(topic, byID: true)
            let exists = world.nodes.contains { $0.image.topic(topic.id) != nil }
            return exists ? "\(topic.name) is not deleted" : nil
        }
    }

    func configure(
        _ type: ConfigResourceType,
        _ name: String,
        _ changes: [ConfigChange]
    ) async -> Bool {
        let request = IncrementalAlterConfigsRequest(type, name, changes)
        return await requests.ask(client.anyNode, request, 0)?.responses.first?.errorCode == 0
    }

    func offsets(
        _ position: SwarmClient.Position,
        in topic: String
    ) async throws(Abandoned) -> [TopicPartition: Int64] {
        let reader = SwarmClient("operator", of: self)
        defer { reader.close() }
        var offsets: [TopicPartition: Int64] = [:]
        for partition in plan.partitions(of: topic) {
            offsets[partition] = try await obtain("listing the offsets of \(partition)") {
                await reader.offset(position, of: partition)
            }
        }
        return offsets
    }

    /// The group must have no members.
    func seek(_ group: String, to offsets: [TopicPartition: Int64]) async -> Bool {
        guard group == SwarmPlan.shareGroup else {
            let request = OffsetCommitRequest(group: group, offsets)
            let response = await requests.askCoordinator(of: group, request, 7)
            return response?.topics.first?.partitions.allSatisfy { $0.errorCode == 0 } == true
        }
        let request = AlterShareGroupOffsetsRequest(group: group, starts: offsets)
        let response = await requests.askCoordinator(of: group, request, 0)
        return response?.responses.first?.partitions.allSatisfy { $0.errorCode == 0 } == true
    }

    func seekToStart(_ group: String, in topic: String) async throws(Abandoned) {
        let starts = try await offsets(.earliest, in: topic)
        try await eventually { await seek(group, to: starts) ? nil : "\(group) does not seek" }
    }

    /// Gives offsets to a group that has never committed; the reset that creates a group is no act.
    func createGroupIfMissing(_ group: String) async throws(Abandoned) {
        guard group != SwarmPlan.shareGroup else { return }
        let offsets = try await obtain("the offsets of \(group)") { () -> OffsetFetchResponse? in
            let request = OffsetFetchRequest(group: group, nil)
            let response = await requests.askCoordinator(of: group, request, 5)
            return response?.errorCode == 0 ? response : nil
        }
        if offsets.topics.isEmpty { try await seekToStart(group, in: SwarmPlan.orders) }
    }

    func moveReplica() async {
        let partition = choose(plan.topics.flatMap(plan.partitions(of:)))
        let replicas = Array(world.nodes.map(\.id).shuffled(using: &client.generator).prefix(3))
        await Operator.reassign(partition, to: replicas, by: client, in: world)
        if world.counts.moves > 0, world.nodes.count > 3 { SwarmFeature.moves.mark.hit() }
    }

    // MARK: Deliveries

    func checkCommitted(_ id: Int, gotBy reader: String) {
        guard let entry = swarm.ledger.entries[id], entry.state == .aborted else { return }
        world.report(.abortedRead, "\(reader) got \(entry)")
    }

    /// The queue gets aborted records too once the operator has changed its isolation level.
    func checkCommitted(job id: Int, gotBy worker: String) {
        if !swarm.changedKeys.contains(SwarmPlan.isolationKey) { checkCommitted(id, gotBy: worker) }
    }

    func checkNotAccepted(_ job: AcceptedJobs.Job, askedAt: Int64, by worker: String) {
        guard let flaw = swarm.accepted.flaw(ofDelivering: job, askedAt: askedAt) else { return }
        world.report(.settledRecordDelivered, "\(worker): \(flaw)")
    }

    // MARK: Faults

    /// Other programs take most of one disk: its free space stays below the reserve, or above it.
    func shrinkDisk() {
        let (node, percent) = (choose(world.nodes), choose([20, 20, 40]))
        node.disk.volume = (total: 200 << 20, usable: percent * (2 << 20))
        world.narrate("node \(node.id) has \(percent) % of its disk")
        if percent == 20 { tables?.endHolds() }
        SwarmFeature.smallDisks.mark.hit()
    }

    func hasFullDisk(since time: Int64) -> Bool { time < world.diskFullUntil ?? 0 }

    func restoreDisks() { for node in world.nodes { node.disk.volume = nil } }

    /// They end by themselves after the run's seconds.
    func beginFaults(_ kinds: ClusterFaults) {
        let injector = FaultInjector(world, only: kinds)
        injectors.append(injector)
        (world.isHealed, hasRecovered) = (false, false)
        world.beginCourse()
        injector.begin()
        if let kind = strikeStore(world.faults.intersection(kinds)) { injector.count(kind) }
        world.simulation.after(.seconds(world.faultSeconds)) { [self] in
            store?.condition = .healthy
            bucketReplication?.objects.heal()
            injector.heal()
            for node in world.nodes {
                node.correctClock()
                if injector.mustRestart(node) { node.kill() }
            }
            startNodes()
        }
    }

    /// Returns the fault that has begun, if any.
    private func strikeStore(_ kinds: ClusterFaults) -> ClusterFaults? {
        // A healthy store lets the other faults meet objects that are under way.
        if let objects = bucketReplication?.objects {
            return chance(oneIn: 2) ? objects.strike(kinds) : nil
        }
        let conditions: [(ClusterFaults, SimulatedObjectStore.Condition)] = [
            (.slowStore, .slow(.milliseconds(300))), (.flakyStore, .flaky(percent: 20)),
            (.storeOutages, .down),
        ]
        let (kind, condition) = choose(conditions)
        guard let store, kinds.contains(kind) else { return nil }
        store.condition = condition
        return kind
    }

    /// Starts the nodes that are down, until all are up.
    func startNodes() {
        guard world.isHealed, !world.nodes.allSatisfy(\.isUp) else { return }
        for node in world.nodes where node.state == .down { node.start() }
        world.simulation.after(.milliseconds(200)) { [self] in startNodes() }
    }

    /// Returns once the faults are over, and every replica is in sync.
    func awaitRecovery() async throws(Abandoned) {
        try await eventually {
            guard world.isHealed, world.nodes.allSatisfy(\.isUp) else {
                return "nodes do not start: \(world.nodes.compactMap(\.failure))"
            }
            guard let health = await readHealth() else { return "the health is unknown" }
            let issue = health.issues.first {
                switch $0 {
                case .condition, .objectStore: false
                default: true
                }
            }
            return issue.map { "the health says \($0)" }
        }
        hasRecovered = true
    }

    // MARK: The health

    /// Excuses the losses that the health names.
    @discardableResult
    func readHealth() async -> ClusterHealth? {
        guard let health = await calls.call({ await $0.admin.health() }) else { return nil }
        for found in health.cachedWrites {
            let partition = TopicPartition(topic: found.topic, partition: found.partition)
            if let loss = found.losses { excuse(loss, of: partition) }
        }
        let namesLostJobs = health.warnings.contains {
            guard case .condition(_, let kind, _, _) = $0 else { return false }
            return kind == "jobs_lost" || kind == "dead_letter_incomplete"
        }
        // A disk that stays full ends the queue's hold on retention.
        if namesLostJobs, !world.filledDisks.isEmpty, let end = world.diskFullUntil {
            swarm.ledger.excuse(for: SwarmPlan.shareGroup) {
                $0.time < end && SwarmLedger.mayHaveExpired($0, at: now)
            }
        }
        return health
    }

    private func excuse(_ loss: CachedWrites.Losses, of partition: TopicPartition) {
        guard losses[partition, default: []].insert(loss.offsets).inserted else { return }
        world.narrate("the health names a loss of \(loss.offsets) in \(partition)")
        CoverageMark.lossNamed.hit()
        if !world.faults.contains(.syncErrors), !world.nodes.contains(where: { $0.disk.boots > 0 })
        {
            world.report(.guaranteeBroken, "\(partition) lost cached records without a power cut")
        }
        // The health counts earlier losses, and has the offsets of the last.
        let offsets = loss.count > 1 ? 0..<loss.offsets.upperBound : loss.offsets
        swarm.ledger.excuse {
            $0.partition == partition && !$0.isTransactional && offsets.contains($0.offset)
        }
    }
}

extension CoverageMark {
    static let lossNamed = Self("cached-loss-named")
    static let actUndone = Self("act-undone")
    /// An act was undone within the time that its plan gave.
    static let guaranteeChecked = Self("guarantee-checked")
    static let topicReplaced = Self("topic-replaced")
    static let consumerReset = Self("consumer-out-of-range")
    static let removedMemberCommitted = Self("removed-member-committed")
    static let heldJobsRejected = Self("held-jobs-rejected")
    static let fillingNamed = Self("filling-named")
    static let missingAccepted = Self("missing-accepted")
    static let lossAccepted = Self("promotion-loss-accepted")

    static let swarmMarks: [Self] =
        SwarmFeature.allCases.map(\.mark) + balancerMarks + fullDiskMarks + httpMarks
        + tableAuditMarks + [
            lossNamed, actUndone, topicReplaced, consumerReset, missingAccepted, lossAccepted,
            guaranteeChecked, mirrorUndoFollowed, mirrorPassedLoss, mirrorCopiedAnew,
            mirrorSourceReturned, ledInRack, fallbackNamed, groupRequestForwarded,
            removedMemberCommitted,
            heldJobsRejected, fillingNamed,
        ]
}
