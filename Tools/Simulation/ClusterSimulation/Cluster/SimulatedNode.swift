import Broker
import BucketReplication
import Bytes
import ClusterMetadata
import Compression
import ControlPlane
import Coordinators
import KafkaHistory
import KafkaProtocol
import Links
import NodeCore
import ObjectStorage
import Operations
import Platform
import RaftRuntime
import Security
import ServerDefaults
import Simulator
import Tables
import WriteAheadLog

/// One node's machine: its disk, and its current process.
final class SimulatedNode: MembershipObserver, @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    enum State {
        case starting, up, stopping, down
        /// The node's data is gone, and the cluster does not accept it until an operator replaces
        /// the disk.
        case lost
    }

    let id: Int32
    let disk: SimulatedFileSystem
    private let simulation: Simulation
    private let settings: Node.Settings
    private(set) var platform: SimulatedPlatform?
    private(set) var node: Node?
    private(set) var state = State.down
    /// Counts the starts of the node's process.
    private(set) var incarnation = 0
    /// When its process was started last, in virtual time.
    private(set) var startedAt: Int64 = 0
    /// Called each time it begins to serve.
    var onUp: (() -> Void)?
    /// Called each time its process ends.
    var onEnd: ((_ isClean: Bool) -> Void)?
    /// Why it did not start.
    private(set) var failure: String?
    private(set) var isWiped = false
    /// Whether the node has another node's or cluster's disk, on which it must not start.
    var isMisplaced = false
    /// The acts that each node knew when an old copy of this one's disk was made, and mounted.
    var actsOfOldCopy: (made: [UndoState], mounted: [UndoState])?
    /// Whether the node has continued from an old copy of its disk.
    var isRolledBack: Bool { actsOfOldCopy != nil }
    /// A replica that cannot load a received snapshot stays offline until the node restarts.
    var incarnationWithDamagedSnapshot: Int?
    /// How often it has found its disk to be an old copy.
    private(set) var selfRestarts = 0
    /// It has learned that the cluster removed it.
    private(set) var isRemoved = false
    /// It serves again, with an empty disk in place of the one it lost.
    private(set) var isReplaced = false
    /// The cluster was asked to replace the disk and has not refused; without a response it may
    /// have done so.
    var mayBeReplaced = false
    /// `auto.replace.empty.disk`, from its next start on.
    var replacesEmptyDisk = false
    /// Called if it refuses to start because its log is gone; forgotten once it has started.
    var onLogGone: (() -> Void)?
    /// The highest feature level it accepts from its next start on.
    var maxFeatureLevel = FeatureLevel.newest
    /// The ``maxFeatureLevel`` of the process that was started last.
    private(set) var runningLevel = FeatureLevel.newest
    /// The mistake in its settings from its next start on.
    var unequalSettings: UnequalSettings?
    /// The mistakes in the node's retention settings from its next start on.
    var wrongSettings: [WrongSetting] = []
    /// Milliseconds by which the machine's wall clock is ahead, in this process and the next ones.
    var clockError: Int64 = 0 {
        didSet { platform?.wallOffsetMilliseconds += clockError - oldValue }
    }
    private var pastClock = ClockError()
    /// It has led with its ``clockError``, before a majority could correct it.
    private(set) var hasLedByWrongClock = false
    private var imageAtEnd = MetadataImage()
    /// Receives a description of each event of the node.
    var narrate: (String) -> Void = { _ in }

    init(
        _ id: Int32,
        of count: Int,
        _ simulation: Simulation,
        _ shape: ClusterShape,
        bucket: AuditedBucket?
    ) {
        self.id = id
        self.simulation = simulation
        disk = SimulatedFileSystem(simulation, sectorBytes: shape.sectorBytes)
        var settings = shape.settings(of: id, in: count)
        settings.objectStorage = bucket.flatMap {
            let store = StoreClient(of: shape.host(of: id), incarnation: shape.incarnation, to: $0)
            return shape.objectStorage?.settings(store)
        }
        if let store = shape.backupStore {
            settings.objectStorage =
                shape.backupPlan?.settings(store) ?? ObjectStorageSettings(store: store)
            settings.broker.brokerConfigs["log.remote.storage.enable"] = "\(shape.isTiered)"
            if shape.bucketReplication?.hasOwnStore == true {
                settings.bucketReplication.store = store
            }
        }
        shape.security?.secure(&settings)
        self.settings = settings
    }

    var host: String { address.host }
    var address: SocketAddress { settings.broker.listen }
    var isUp: Bool { state == .up }
    var isRunning: Bool { platform?.isOn == true }
    /// Whether this node's code is currently executing.
    var isInTurn: Bool { platform?.loops.contains(where: \.isCurrent) == true }

    /// The largest error that jumps and drift have caused in the wall clock, in any of the node's
    /// processes.
    ///
    /// Only one node has a ``clockError``, so that excuses nothing unless it ``hasLedByWrongClock``.
    var worstClock: ClockError {
        var worst = pastClock
        let now = simulation.clock.wallMilliseconds + clockError
        worst.note(offset: (platform?.clock.wallMilliseconds ?? now) - now)
        return worst
    }

    /// With a ``clockError``, a node measures the majority's time over the network, which is inexact.
    ///
    /// An error beyond the clock's precision excuses nothing.
    var measurementError: ClockError {
        var error = ClockError()
        guard clockError != 0, let time = node?.admin.clusterClock.present else { return error }
        let offset = time.rawValue - simulation.clock.wallMilliseconds
        if abs(offset) <= ClusterClock.precision.rawValue { error.note(offset: offset) }
        return error
    }

    /// At its start, a node cannot distinguish a wrong clock from a long downtime.
    func noteElection() {
        guard clockError != 0, node?.admin.clusterClock.isStarting != false else { return }
        hasLedByWrongClock = true
        pastClock.note(offset: clockError)
    }

    /// Each jump or drift of a running process's clock goes through here, so that ``worstClock`` has it.
    func changeClock(_ change: (SimulatedPlatform) -> Void) {
        pastClock = worstClock
        if let platform { change(platform) }
    }

    /// Reverts the jumps of the wall clock, as a time server does.
    func correctClock() { changeClock { $0.wallOffsetMilliseconds = clockError } }

    func start() {
        precondition(!isRunning, "node \(id) is started twice")
        if !disk.isOn { disk.powerOn() }
        (node, failure) = (nil, nil)
        incarnation += 1
        state = .starting
        startedAt = simulation.clock.monotonicNanoseconds
        let current = incarnation
        let platform = SimulatedPlatform(
            simulation,
            host: host,
            files: disk,
            loopCount: 2
        )
        platform.wallOffsetMilliseconds = clockError
        self.platform = platform
        var settings = settings
        settings.broker.maxFeatureLevel = maxFeatureLevel
        unequalSettings?.apply(to: &settings.broker)
        for setting in wrongSettings { setting.apply(to: &settings) }
        settings.cluster?.observer = self
        runningLevel = maxFeatureLevel
        settings.cluster?.replacesEmptyDisk = replacesEmptyDisk
        Task(executorPreference: platform.loops[0]) { [self, settings] in
            do {
                let started = try await Node.start(settings, on: platform)
                guard incarnation == current else { return }
                (node, state, onLogGone) = (started, .up, nil)
                if isWiped && mayBeReplaced { (isWiped, isReplaced) = (false, true) }
                narrate("node \(id) is up")
                onUp?()
            } catch {
                guard incarnation == current, platform.isOn else { return }
                end("did not start: \(error)")
                if isRefusalOfLevel(error) {
                    maxFeatureLevel = .newest
                    return
                }
                failure = "\(error)"
                if case NodeError.removed = error { isRemoved = true }
                if case NodeError.logGoneOf = error { onLogGone.take()?() }
            }
        }
    }

    /// Whether it went back to a lower level too late; its operator then upgrades it again.
    private func isRefusalOfLevel(_ error: any Error) -> Bool {
        guard runningLevel < .newest else { return false }
        switch error as? NodeError {
        case .featureLevel: return true
        case .notRegistered(_, let failure): return failure.code == .invalidRegistration
        default: return false
        }
    }

    func nodeWasRemoved() {
        isRemoved = true
        endSoon("was removed")
    }

    func nodeWasRefused(_ refusal: NodeError) {
        endSoon("was refused: \(refusal)") { [self] in failure = "\(refusal)" }
    }

    func nodeMustRestart() {
        endSoon("restarts itself") { [self] in
            selfRestarts += 1
            start()
        }
    }

    /// Ends the process after its current turn.
    private func endSoon(_ how: String, then next: @escaping () -> Void = {}) {
        let current = incarnation
        simulation.after(0) { [self] in
            guard incarnation == current else { return }
            end(how)
            next()
        }
    }

    /// Stops the node cleanly, as an operator would.
    func stop() {
        guard state == .up, let node, let platform else { return }
        state = .stopping
        let current = incarnation
        Task(executorPreference: platform.loops[0]) { [self] in
            var failure: (any Error)?
            do { try await node.stop() } catch { failure = error }
            guard incarnation == current else { return }
            end(failure.map { "stopped with \($0)" } ?? "stopped", isClean: failure == nil)
        }
    }

    /// Ends the process immediately; the machine keeps running.
    func kill() { end("killed") }

    func cutPower() {
        disk.cutPower()
        end("lost its power")
    }

    /// Its process ends and its data is gone.
    func wipe() {
        (isWiped, mayBeReplaced, isRemoved) = (true, false, false)
        end("wiped")
        disk.replace()
    }

    /// The cluster has accepted the node with its empty disk.
    func beReplaced() {
        precondition(state == .lost, "node \(id) is replaced and \(state)")
        (isWiped, isReplaced, state) = (false, true, .down)
    }

    private func end(_ how: String, isClean: Bool = false) {
        onEnd?(isClean)
        (pastClock, imageAtEnd) = (worstClock, newestImage)
        platform?.end()
        (node, platform) = (nil, nil)
        state = isWiped ? .lost : .down
        incarnation += 1
        narrate("node \(id) \(how)")
    }

    var logFiles: [String] {
        disk.paths.filter { $0.hasPrefix("/data/wal/") && $0.hasSuffix(".wal") }
    }

    /// Whether a file of its log has a record of the metadata's group, 0, before any damage.
    var logHasMetadata: Bool {
        logFiles.contains { path in
            var isFound = false
            WALRecovery.scan(ByteSlice(disk.contents(path))) { record, _, _ in
                if record.group == 0 { isFound = true }
            }
            return isFound
        }
    }

    /// This node's view of the cluster's metadata.
    var image: MetadataImage { node?.admin.image ?? MetadataImage() }
    /// The same, or its last view while it is down or starting.
    var newestImage: MetadataImage { node?.admin.image ?? imageAtEnd }
}

/// The configuration of a run's nodes, drawn from its seed.
struct ClusterShape {
    var sectorBytes = 512
    var walFileBytes = 256 << 10
    var walTotalBytes = 2 << 20
    /// Whether the nodes take their disks for ones with a high latency.
    var overlapsCommits = false
    var offsetsPartitions: Int32 = 2
    var groupSnapshotRecords: Int64 = 10_000
    var metadataSnapshotRecords: Int64 = 10_000
    var groupSessionMilliseconds: Int64 = 2_000
    var memoryBytes = 32 << 20
    /// `nil` for the default.
    var cacheBytesPerLoop: Int?
    var raft = RaftConfig()
    /// `nil` for the default.
    var keepAlive: Nanoseconds?
    /// Topics without a retention of their own keep less on some nodes than on others.
    var keepsLittle: [Bool] = [false, false, false]
    var retentionCheckMilliseconds: Milliseconds = 2_000
    /// The codec that all batches are stored in; those sent in another go to a worker.
    var codec: Codec?
    var cleaner = CleanerSettings()
    var scrubIntervalMilliseconds: Milliseconds = 2_000
    var directWrites = DirectWritePlan()
    var segmentWrites = SegmentWritePlan()
    var objectStorage: ObjectStoragePlan?
    var security: SecurityPlan?
    var balancer: BalancerPlan?
    var bucketReplication: BucketReplicationPlan?
    var hasRegistry = false
    /// `nil` in a run without tables.
    var tables: TableOptions?
    /// Further settings of every node.
    var brokerConfigs: [String: String] = [:]
    /// How many waiting jobs of a share group stay in memory; `nil` for the default.
    var shareWaitingRecords: Int?
    /// `undo.retention.ms`; `nil` for the default, which outlasts the run.
    var undoRetention: Int64?
    /// The number of the cluster within its run; the second is a restored cluster or a link's
    /// target.
    var incarnation: UInt32 = 1
    /// The prefix of the cluster's host names, in a run with a link.
    var site: String?
    var linkSyncMilliseconds: Milliseconds?
    /// The bucket of a swarm run, or of a link's source that is to be restored.
    var backupStore: (any ObjectStore)?
    /// The sizes and intervals for the ``backupStore``; `nil` for the defaults.
    var backupPlan: ObjectStoragePlan?
    /// Whether all topics are tiered to the ``backupStore``.
    var isTiered = true
    /// Whether a cluster of a run with a link has ACLs; its clients are super users.
    var enforcesAcls = false

    /// A node that runs elsewhere than the others expect.
    var movedNode: (id: Int32, host: String)?

    func host(of id: Int32) -> String {
        if let movedNode, movedNode.id == id { return movedNode.host }
        if let site { return "\(site)\(id)" }
        return incarnation == 1 ? "node\(id)" : "restored\(id)"
    }

    /// Draws a shape from the seed.
    ///
    /// A long run has slower heartbeats, because most of the time they are the only events.
    static func draw(
        _ generator: inout ClusterGenerator,
        for plan: ClusterPlan
    ) -> ClusterShape {
        let isLong = plan.isLong
        var shape = ClusterShape()
        shape.sectorBytes = generator.chance(1, in: 2) ? 512 : 4_096
        shape.walFileBytes = [64 << 10, 256 << 10, 1 << 20][generator.below(3)]
        shape.walTotalBytes = shape.walFileBytes * (4 + generator.below(5))
        shape.offsetsPartitions = Int32(1 + generator.below(3))
        shape.groupSnapshotRecords = [20, 200, 10_000][generator.below(3)]
        shape.raft.maxMessageBytes = [1_024, 4_096, 1 << 20, 1 << 20][generator.below(4)]
        let checks: [Milliseconds] = isLong ? [2_000, 8_000, 60_000] : [500, 2_000, 8_000]
        shape.retentionCheckMilliseconds = checks[generator.below(checks.count)]
        if generator.chance(1, in: 3) {
            shape.keepsLittle = shape.keepsLittle.map { _ in generator.chance(1, in: 2) }
        }
        shape.raft.snapshotChunkBytes = generator.chance(1, in: 2) ? 8 << 10 : 1 << 20
        shape.raft.quiesceTicks = generator.chance(1, in: isLong ? 8 : 4) ? 0 : 10
        if isLong {
            shape.groupSessionMilliseconds = 30_000
            let ticks =
                plan.hasNights ? [200, 400, 1_000, 1_000, 1_000] : [50, 100, 200, 400, 1_000]
            shape.raft.tickMilliseconds = ticks[generator.below(ticks.count)]
            let least: Nanoseconds? = plan.hasNights ? .seconds(3) : nil
            shape.keepAlive = [least, .seconds(3), .seconds(10), .seconds(10)][generator.below(4)]
        }
        shape.raft.promotionLag = generator.chance(1, in: 2) ? 10 : 1_000
        if generator.chance(1, in: 2) { shape.codec = .lz4 }
        shape.cleaner.backoffMilliseconds =
            (isLong ? [2_000, 5_000] : [100, 400])[generator.below(2)]
        // The smallest holds about eight keys per loop.
        shape.cleaner.keyMapBytes = [600, 2_000, 1 << 20][generator.below(3)]
        shape.scrubIntervalMilliseconds = isLong ? 60_000 : [2_000, 20_000][generator.below(2)]
        shape.hasRegistry = plan.hasRegistry == true
        shape.undoRetention = UndoWorkload.drawRetention(for: plan)
        shape.overlapsCommits = plan.seed % 2 == 1
        shape.directWrites = DirectWritePlan(plan)
        shape.segmentWrites = SegmentWritePlan(plan)
        if shape.segmentWrites.churns { shape.retentionCheckMilliseconds = 100 }
        if plan.hasShareGroups == true { QueuePlan.adjust(&shape, for: plan) }
        return shape
    }

    func settings(of id: Int32, in count: Int) -> Node.Settings {
        var broker = BrokerSettings()
        broker.nodeID = NodeID(id)
        broker.listen = SocketAddress(host: host(of: id), port: 9092)
        broker.dataDirectory = "/data"
        broker.options.offsetsPartitions = offsetsPartitions
        broker.options.transactionPartitions = min(2, offsetsPartitions)
        broker.options.memoryBytes = memoryBytes
        broker.metadataSnapshotRecords = metadataSnapshotRecords
        broker.cacheBytesPerLoop = cacheBytesPerLoop
        broker.checksSkippedReads = true
        // After a start one node reads all its entries back, one some of them, and one the large.
        broker.recoveryBytes = [0, 16 << 10, nil][Int(id) % 3]
        broker.cleaner = cleaner
        broker.directWrites = directWrites.limits(of: id)
        broker.segmentWrites = segmentWrites.settings(of: id)
        broker.options.scrubIntervalMilliseconds = scrubIntervalMilliseconds
        broker.options.autoCreateTopics = false
        if let shareWaitingRecords { broker.shareWaitingRecords = shareWaitingRecords }
        broker.options.retentionCheckMilliseconds = retentionCheckMilliseconds
        broker.brokerConfigs["compression.type"] = codec.map { "\($0)" }
        broker.brokerConfigs["undo.retention.ms"] = undoRetention.map { "\($0)" }
        if keepsLittle[Int(id) % keepsLittle.count] {
            broker.brokerConfigs["log.retention.bytes"] = "20000"
            broker.brokerConfigs["log.segment.bytes"] = "16384"
        }
        for (name, value) in objectStorage?.brokerConfigs ?? [] {
            broker.brokerConfigs[name] = value
        }
        for (name, value) in SharePlan.brokerConfigs { broker.brokerConfigs[name] = value }
        let streams = StreamsHeartbeats.brokerConfigs(sessionMilliseconds: groupSessionMilliseconds)
        for (name, value) in streams { broker.brokerConfigs[name] = value }
        if hasRegistry { broker.schemaRegistryURL = "http://\(host(of: id)):8081" }
        if enforcesAcls {
            broker.authorization.isEnabled = true
            broker.authorization.superUsers = [.anonymous]
        }
        var wal = WALConfiguration(
            directory: "/data/wal",
            fileBytes: walFileBytes,
            totalBytes: walTotalBytes
        )
        wal.firstFileBytes = 64 << 10
        if overlapsCommits { wal.overlapNanoseconds = 0 }
        var groups = GroupSettings()
        groups.options.initialRebalanceDelay = 200
        groups.options.minSessionTimeout = 1_000
        groups.snapshotRecords = groupSnapshotRecords
        groups.keptRecords = 0
        groups.options.retentionCheckInterval = max(500, retentionCheckMilliseconds)
        groups.consumer.sessionTimeout = Int32(groupSessionMilliseconds)
        groups.consumer.assignmentInterval = 200
        let raftAddress = { (id: Int) in SocketAddress(host: host(of: Int32(id)), port: 5001) }
        var cluster = ClusterSettings(
            clusterID: "simulated-cluster-000\(incarnation)",
            nodes: (1...count).map { .init(id: NodeID(Int32($0)), raft: raftAddress($0)) },
            raftListen: raftAddress(Int(id)),
            raftAdvertised: raftAddress(Int(id)),
            defaultReplicationFactor: Int16(min(3, count)),
            raft: raft
        )
        let secret = security.map { _ in SimulatedPeerSecret(of: host(of: id)) }
        if id > count {
            cluster.seeds = cluster.nodes.map(\.raft)
            cluster.nodes = [.init(id: NodeID(id), raft: cluster.raftAdvertised)]
        }
        cluster.dialer = FramedMemberDialer(secret: secret)
        cluster.makeWire = { [keepAlive] in FramedWire($0, keepAlive: keepAlive, secret: secret) }
        var settings = Node.Settings(broker: broker, wal: wal, groups: groups, cluster: cluster)
        settings.transactions.snapshotRecords = groupSnapshotRecords
        settings.transactions.keptRecords = 0
        settings.rack = bucketReplication?.rack(of: id) ?? balancer?.racks[Int(id) - 1]
        if let bucketReplication { settings.bucketReplication = bucketReplication.settings }
        if let tables { settings.tables = tables }
        if balancer != nil { settings.broker.options.diskTimeoutMilliseconds = 3_000 }
        settings.broker.brokerConfigs.merge(balancer?.brokerConfigs ?? [:]) { $1 }
        settings.broker.brokerConfigs.merge(brokerConfigs) { $1 }
        if let interval = linkSyncMilliseconds {
            settings.links.options.syncIntervalMilliseconds = interval
        }
        return settings
    }
}
