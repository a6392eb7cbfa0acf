import Bytes
import ClusterMetadata
import LogStorage
import NodeCore
import Partitions
import Platform

/// Sets the node's ``ClusterClock``, keeps its ``TrustedTime`` durable, and reports a wrong clock.
package actor ClockKeeper: LoopActor, NodeCallHandler {
    private static let call = NodeCall(.clock, request: .nothing, response: ClockReading.layout)
    private static let interval = Nanoseconds.seconds(1)
    private static let startInterval = Nanoseconds.milliseconds(200)
    private static let callTimeout = Nanoseconds.seconds(2)
    /// The time between comparisons while all is well, and between writes without a change.
    private static let comparisonInterval: Milliseconds = 10_000
    private static let saveInterval: Milliseconds = 600_000
    /// How long the clocks may stay uncompared before the health check reports it.
    private static let comparisonTimeout: Milliseconds = 30_000

    private enum State: Sendable {
        /// With the record of the last run, if there is one.
        case starting(TrustedTime?)
        /// The record exists and cannot be read. It may hold a jump, so it is not overwritten until
        /// a peer or the operator vouches for the clock; a restart then finds it unreadable again.
        case unreadable
        case running(TrustedTime, at: Uptime)
        case stopped
    }

    package nonisolated let loop: EventLoop
    private let localNode: LocalNode
    private let dataDisk: DataDisk
    private let shards: [PartitionShard]
    /// `nil` on a standalone node.
    private weak var network: ClusterNetwork?
    private let isStandalone: Bool
    private let file: RecordFile
    private let worker: Worker
    private var state: State
    /// When the stored data was last written; only looked up without a record.
    private var lastUse: ClusterTime?
    private var systemClock = ClusterClock.SystemClock.isUncompared
    private var comparedAt: Uptime
    private var saved: (trusted: TrustedTime, at: Uptime)?
    private var issue: ClockIssue?
    /// Whether the last write of the record failed, so that a lasting failure is logged once.
    private var isUnwritable = false

    /// Reads the record; this blocks.
    package init(_ cluster: ClusterState, worker: Worker) {
        (loop, localNode, dataDisk) = (cluster.loop, cluster.localNode, cluster.dataDisk)
        (shards, network, self.worker) = (cluster.shards, cluster.network, worker)
        isStandalone = cluster.network == nil
        file = RecordFile(
            dataDisk.dataDirectory + "/" + DirectoryLayout.clockName,
            slotBytes: 4 << 10,
            files: dataDisk.files
        )
        state = Self.read(file, dataDisk.files)
        comparedAt = loop.clock.uptime
        guard case .starting(var estimate?) = state else { return }
        estimate.resume(at: loop.clock.wall)
        localNode.clusterClock.set(to: estimate, systemClock: .isUncompared)
    }

    private var uptime: Uptime { loop.clock.uptime }

    /// The trusted time if the reference has not moved since its last reading.
    private var current: TrustedTime? {
        guard case .running(var trusted, let at) = state else { return nil }
        let elapsed = uptime - at
        trusted.advance(by: elapsed, to: trusted.reference + elapsed)
        return trusted
    }

    /// Call this once the partitions are started; on a standalone node it returns when the record
    /// is durable.
    package func start() async {
        switch state {
        case .starting(nil), .unreadable: lastUse = await findLastUse()
        case .starting, .running, .stopped: break
        }
        comparedAt = uptime
        if isStandalone { await check() }
        Task.immediate(executorPreference: loop) { [weak self, loop, isStandalone] in
            if isStandalone { await loop.sleep(for: Self.interval) }
            while let pause = await self?.check() { await loop.sleep(for: pause) }
        }
    }

    package func stop() async {
        let last = current
        state = .stopped
        // Otherwise frequent restarts would keep a wait from ending.
        if let last, last.wait > 0 { await save(last) }
    }

    package nonisolated var routes: [any NodeCallRoute] {
        [Self.call.route { _, _ in await self.reading() }]
    }

    private func reading() -> ClockReading {
        ClockReading(wall: loop.clock.wall, trusted: current)
    }

    /// - Returns: The time until the next check; `nil` once stopped.
    @discardableResult
    private func check() async -> Nanoseconds? {
        if case .unreadable = state {
            let found = await worker.run { [file, files = dataDisk.files] in Self.read(file, files)
            }
            if case .unreadable = state { state = found }
        }
        var agreement: ClockAgreement?
        if let network {
            if isComparisonDue { agreement = await compare(in: network) }
        } else {
            agreement = ClockAgreement(of: [], nodeCount: 1)
        }
        if case .stopped = state { return nil }
        if let agreement { take(agreement) }
        if case .unreadable = state {
            localNode.clusterClock.pause()
            report(.unreadableRecord(path: file.path))
            return Self.interval
        }
        guard var trusted = current else {
            let isOverdue = uptime - comparedAt >= Self.comparisonTimeout
            if isOverdue { report(.noMajority) }
            return isOverdue ? Self.interval : Self.startInterval
        }
        applyAcceptance(to: &trusted)
        state = .running(trusted, at: uptime)
        localNode.clusterClock.set(to: trusted, systemClock: systemClock)
        let skew = loop.clock.wall - trusted.reference
        let isCompared = uptime - comparedAt < Self.comparisonTimeout
        report(ClockIssue(trusted, skew: skew, isCompared: isCompared))
        if isSaveDue(trusted) { await save(trusted) }
        return Self.interval
    }

    // MARK: The other nodes

    private var isComparisonDue: Bool {
        !localNode.clusterClock.mayExpire || uptime - comparedAt >= Self.comparisonInterval
    }

    private func compare(in network: ClusterNetwork) async -> ClockAgreement? {
        guard !network.isCutOff else { return nil }
        let (voters, livePeers) = (network.metadataVoters, network.livePeers)
        let asked = voters.filter { node in
            livePeers[node].map { NodeIncarnation.supportedLevel(of: $0) >= .level4 } ?? false
        }
        let readings = await loop.mapInTasks(asked) { [clock = loop.clock] node in
            let began = clock.monotonic
            let reading = try? await network.send(Self.call, (), to: node, within: Self.callTimeout)
            let middle = Uptime((began.rawValue + clock.monotonic.rawValue) / 2_000_000)
            return reading.map { ($0, middle) }
        }
        let (now, wall) = (uptime, loop.clock.wall)
        let peers = readings.compactMap { $0 }.map { reading, at in
            ClockAgreement.Peer(reading, age: now - at, ownWall: wall)
        }
        // Older releases do not report their time, and a rolling upgrade must not stop retention.
        let isUpgraded = localNode.published.read { $0.featureLevel >= .level4 }
        let others = isUpgraded ? voters.count { $0 != network.nodeID } : asked.count
        let ownVotes = voters.contains(network.nodeID) || others == 0
        return ClockAgreement(of: peers, nodeCount: others + (ownVotes ? 1 : 0), ownVotes: ownVotes)
    }

    private func take(_ agreement: ClockAgreement) {
        let reading = loop.clock.wall + agreement.offset
        var trusted: TrustedTime
        switch state {
        case .stopped: return
        case .starting(nil):
            trusted = agreement.model ?? TrustedTime(reference: reading, lastUse: lastUse)
        case .unreadable:
            let accepted = localNode.published.read { $0.entityConfigs.acceptedClockTime }
                .flatMap { TrustedTime(accepting: $0, reference: reading) }
            guard let vouched = agreement.model ?? accepted else { return }
            trusted = vouched
        case .starting(let stored?):
            trusted = stored
            trusted.resume(at: reading)
        case .running(let last, let at):
            trusted = last
            trusted.advance(by: uptime - at, to: reading)
        }
        if let witness = agreement.witness(for: trusted) { trusted.adopt(witness) }
        state = .running(trusted, at: uptime)
        systemClock = isStandalone ? .isReference : .isCompared
        comparedAt = uptime
    }

    private func applyAcceptance(to trusted: inout TrustedTime) {
        let wasSettled = trusted.isSettled
        guard let stated = localNode.published.read({ $0.entityConfigs.acceptedClockTime }) else {
            return
        }
        guard trusted.accept(stated) || wasSettled else {
            return localNode.log.warning(
                "the accepted time is more than an hour from the clock's, and is ignored",
                [
                    "accepted": "\(stated.rawValue / 1_000)",
                    "clock": "\(trusted.reference.rawValue / 1_000)",
                ]
            )
        }
    }

    private func report(_ found: ClockIssue?) {
        let message = found?.message(isStandalone: isStandalone)
        localNode.conditions.set(
            ClockIssue.kind,
            to: message.map { .init(severity: .warning, kind: ClockIssue.kind, message: $0) }
        )
        defer { issue = found }
        guard (found == nil) != (issue == nil) else { return }
        if let message {
            localNode.log.warning("expiry by time is paused", ["reason": message])
        } else {
            localNode.log.info("the clock is trusted again; expiry by time resumes")
        }
    }

    // MARK: The record

    /// The state in which the file lets a node start; this blocks.
    private static func read(_ file: RecordFile, _ files: FileSystem) -> State {
        guard files.exists(file.path) else { return .starting(nil) }
        // An error of the disk and damage have the same remedy.
        var reader = ByteReader((try? file.read()) ?? ByteSlice())
        return (try? TrustedTime(from: &reader)).map { .starting($0) } ?? .unreadable
    }

    private func isSaveDue(_ trusted: TrustedTime) -> Bool {
        guard let (last, at) = saved else { return true }
        let elapsed = uptime - at
        return elapsed >= Self.saveInterval || trusted.agesFrom != last.agesFrom
            || trusted.acceptance != last.acceptance || trusted.isSettled != last.isSettled
            || abs(trusted.reference - last.reference - elapsed) > ClusterClock.maxSkew
    }

    /// The next check retries a failed write.
    private func save(_ trusted: TrustedTime) async {
        var writer = ByteWriter(capacity: 64)
        trusted.write(to: &writer)
        let (bytes, at) = (writer.finishContiguous(), uptime)
        switch await worker.run({ [file] in Result { try file.write(bytes) } }) {
        case .success: (saved, isUnwritable) = ((trusted, at), false)
        case .failure(let error):
            guard !exchange(&isUnwritable, with: true) else { return }
            localNode.log.warning(
                "the trusted time cannot be stored, so a restart may trust a wrong clock; check the disk",
                ["error": "\(error)"]
            )
        }
    }

    /// The newest record, or the newest upload or the restored point if that is earlier: a tiered log
    /// may have no local record.
    private func findLastUse() async -> ClusterTime? {
        var (written, uploaded): ([ClusterTime], [ClusterTime]) = ([], [])
        for shard in shards {
            let times = await shard.readEach { partition in
                // Records that this process has written to an internal topic carry this clock's
                // time.
                (
                    partition.isInternal ? nil : partition.log.maxTimestamp?.timestamp,
                    partition.log.remote.extents.last?.uploaded
                )
            }
            written += times.values.compactMap(\.0).filter { $0 >= 0 }.map(ClusterTime.init(_:))
            uploaded += times.values.compactMap(\.1)
        }
        return [written.max(), uploaded.max(), localNode.clusterClock.restoredPointTime]
            .compactMap { $0 }.min()
    }
}
