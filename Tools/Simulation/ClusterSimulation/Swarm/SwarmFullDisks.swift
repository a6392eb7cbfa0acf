import Admin
import Broker
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import KafkaWire
import LogStorage
import NodeCore
import Operations
import Platform
import Simulator
import WriteAheadLog

/// Another program fills disks to the last byte, and takes each byte that becomes free.
///
/// The operator then tries each remedy on a topic of its own, which must lose all its segments on
/// those disks. The applications keep running.
struct SwarmFullDisks {
    private enum Remedy: String, CaseIterable {
        case retention, records, topic, move

        var topic: String { "scratch-full-\(rawValue)" }
    }

    /// The log's reserve then has space for ``reserveCommits``, but not for a ``burst``.
    private static let walBytes = 16 << 20
    private static let reserveCommits = 512
    /// The records of a batch of 2.3 MB.
    private static let burst = 15_000
    private static let diskBytes = 60 << 20

    let site: SwarmSite

    private var world: ClusterWorld { site.world }

    static func adjust(_ shape: inout ClusterShape) {
        (shape.walFileBytes, shape.walTotalBytes) = (min(shape.walFileBytes, 256 << 10), walBytes)
    }

    func play() async throws(Abandoned) {
        // A month's checks of retention are too rare to write the segments.
        guard site.plan.has(.fullDisks), site.plan.days == nil else { return }
        try await site.awaitRecovery()
        var remedies = Remedy.allCases.shuffled(using: &site.client.generator)
        let full = site.chance(oneIn: 4) ? world.nodes : [site.choose(world.nodes)]
        if full.count == world.nodes.count { remedies.removeAll { $0 == .move } }
        for remedy in remedies { try await prepare(remedy.topic) }
        for remedy in remedies where site.chance(oneIn: 2) {
            // Their segments may hold them before any checkpoint does.
            await produce(site.choose([1, 400]), to: remedy.topic)
        }
        fill(full)
        let before = full.map { (node: $0, incarnation: $0.incarnation, commits: commits(of: $0)) }
        let restarts = site.chance(oneIn: 3)
        for remedy in remedies where site.chance(oneIn: 2) {
            // If no disk has space for a burst, its partition cannot elect another leader.
            let needsLeader = remedy == .records && full.count == world.nodes.count && restarts
            await produce(site.choose([1, needsLeader ? 400 : Self.burst]), to: remedy.topic)
        }
        if site.chance(oneIn: 2) { await useUpLog(by: remedies[0].topic) }
        if restarts { try await restart(site.choose(full)) }
        for remedy in remedies {
            world.narrate("the operator frees space by \(remedy.topic)")
            try await site.eventually(.spaceNotFreed) {
                let able = before.filter { node, incarnation, earlier in
                    !hasUsedUpReserve(node, since: node.incarnation == incarnation ? earlier : 0)
                        && !awaitsMetadataSnapshot(node)
                }.map(\.node)
                // If all disks are full, one such node can hold up the others.
                let isAll = full.count == world.nodes.count
                guard able.count == full.count || !isAll,
                    let left = await segment(of: remedy.topic, on: able)
                else { return nil }
                await apply(remedy, on: full)
                return left
            }
        }
        SwarmFeature.fullDisks.mark.hit()
        for node in full { (node.disk.isKeptFull, node.disk.volume) = (false, nil) }
        world.diskFullUntil = site.now + .seconds(5)
        for remedy in remedies {
            if let topic = await site.topic(remedy.topic) { try await site.delete(topic) }
        }
        try await site.awaitRecovery()
    }

    // MARK: Filling

    private func prepare(_ name: String) async throws(Abandoned) {
        var configs: [SwarmPlan.Config] = [
            ("compression.type", "producer"), ("internal.segment.bytes", "4096"),
            ("max.message.bytes", "4000000"), ("segment.ms", "100"),
            ("undo.enable", site.chance(oneIn: 4) ? "false" : "true"),
        ]
        if site.plan.has(.tiering) { configs.append(("remote.storage.enable", "false")) }
        if site.chance(oneIn: 2) { configs[1].value = "1048576" }
        if let tables = site.tables, site.chance(oneIn: 2) {
            // Its hold must not keep a remedy from freeing the segments.
            configs += tables.configs
            tables.watch.purgedTopics.insert(name)
        }
        let count = site.choose([1, 1, 2, 10])
        try await site.eventually {
            guard let topic = await site.topic(name) else {
                await site.requests.create(name, partitions: count, configs: configs)
                return "no topic \(name)"
            }
            guard let unflushed = unflushed(topic) else { return nil }
            await produce(20, to: name)
            return unflushed
        }
    }

    private func unflushed(_ topic: UndoRequests.Topic) -> String? {
        for (index, replicas) in topic.replicas.enumerated() {
            let directory = "/data/topics/\(topic.topicPartition(index))"
            for node in world.nodes where replicas.contains(node.id) {
                guard !node.disk.exists(directory + "/" + Checkpoint.fileName) else { continue }
                return "node \(node.id) does not flush \(directory)"
            }
        }
        return nil
    }

    /// One attempt for each partition; only the first gets a burst.
    private func produce(_ records: Int, to name: String) async {
        guard let topic = await site.topic(name) else { return }
        for partition in topic.leaders.indices {
            let names = (0..<(partition == 0 ? records : min(records, 20))).map { "full-\($0)" }
            _ = await site.requests.produce(names, to: partition, of: topic, within: 300)
        }
    }

    private func fill(_ nodes: [SimulatedNode]) {
        world.diskFullUntil = .max / 2
        for node in nodes {
            world.narrate("another program keeps node \(node.id)'s disk full")
            node.disk.isKeptFull = true
            node.disk.volume = (total: Self.diskBytes, usable: 0)
            world.filledDisks.insert(node.id)
        }
    }

    /// Changes the metadata until a log has no space left but its reserve.
    private func useUpLog(by topic: String) async {
        let before = CoverageMark.walReserveUsed.count
        for change in 0..<200 where CoverageMark.walReserveUsed.count == before {
            _ = await site.configure(.topic, topic, [("flush.messages", "\(1_000 + change)")])
        }
    }

    private func restart(_ node: SimulatedNode) async throws(Abandoned) {
        node.kill()
        site.startNodes()
        try await site.eventually(.spaceNotFreed) {
            node.isUp ? nil : "node \(node.id) does not start on a full disk: \(node.failure ?? "")"
        }
        let limit = try await site.obtain("node \(node.id)'s limits") { () -> Int? in
            // A node's health report refreshes its metric.
            await site.readHealth()
            return metric("chronik_limit_max{limit=\"wal_bytes\"}", of: node)
        }
        if limit > Self.diskBytes / 4 {
            throw site.fail(.spaceNotFreed, "node \(node.id)'s log may take \(limit) bytes")
        }
    }

    /// Whether the node warns that it has reached the stated limit of its reserve, and rightly so.
    ///
    /// Entries may take half of the reserve in few commits, and each further commit takes a block.
    private func hasUsedUpReserve(_ node: SimulatedNode, since earlier: Int) -> Bool {
        guard
            node.node?.conditions.all.contains(where: { $0.kind == "wal_reserve_used_up" }) == true,
            commits(of: node) - earlier >= Self.reserveCommits / 2
        else { return false }
        CoverageMark.reserveLimitReached.hit()
        return true
    }

    /// Whether the node warns of the other stated limit: it has no space for a snapshot of the metadata.
    ///
    /// A node needs one if it lags by a few entries just when a burst makes the others release them.
    private func awaitsMetadataSnapshot(_ node: SimulatedNode) -> Bool {
        node.node?.conditions.all.contains {
            $0.kind == "replica_does_not_fit"
                && $0.message.contains(InternalTopic.clusterMetadata.rawValue)
        } == true
    }

    private func commits(of node: SimulatedNode) -> Int {
        metric("chronik_wal_commit_seconds_count", of: node) ?? 0
    }

    private func metric(_ name: String, of node: SimulatedNode) -> Int? {
        let lines = node.node?.metrics.prometheusText().split(separator: "\n")
        return lines?.first { $0.hasPrefix(name + " ") }.flatMap {
            Int($0.dropFirst(name.count + 1))
        }
    }

    // MARK: The remedies

    /// One attempt, whose responses do not matter.
    private func apply(_ remedy: Remedy, on full: [SimulatedNode]) async {
        if let topic = await site.topic(remedy.topic) {
            world.deletes(topic.name)
            switch remedy {
            case .retention:
                await acceptClockIfExpiryIsPaused()
                _ = await site.requests.configure(topic, ("retention.ms", "1"))
            case .topic: _ = await site.requests.delete(topic, byID: true)
            case .records:
                for partition in topic.leaders.indices {
                    _ = await site.requests.deleteRecords(of: partition, of: topic, before: -1)
                }
            case .move:
                for (index, replicas) in topic.replicas.enumerated() {
                    let others = replicas.filter { id in !full.contains { $0.id == id } }
                    guard others != replicas else { continue }
                    let partition = topic.topicPartition(index)
                    await Operator.reassign(partition, to: others, by: site.client, in: world)
                }
            }
        }
        let kept = world.nodes.flatMap(\.image.undo.all).first {
            $0.state == .kept && $0.topic == remedy.topic
        }
        if let kept { _ = await site.calls.purge(act: "\(kept.id)") }
    }

    /// After a clock has jumped, the health says that nothing expires by time, and names this remedy.
    private func acceptClockIfExpiryIsPaused() async {
        guard world.nodes.contains(where: { $0.node?.admin.clusterClock.mayExpire == false })
        else { return }
        let seconds = site.client.loop.clock.wallMilliseconds / 1_000
        _ = await site.configure(.broker, "", [(ClockAcceptance.key.name, "\(seconds)")])
    }

    /// Names a segment of the topic that takes space on one of these nodes.
    private func segment(of topic: String, on nodes: [SimulatedNode]) async -> String? {
        for node in nodes {
            let uncommitted =
                nodes.count == world.nodes.count ? await uncommittedFiles(of: topic, on: node) : []
            let path = node.disk.paths.first {
                $0.hasPrefix("/data/topics/\(topic)-") && $0.hasSuffix(".log")
                    && !node.disk.contents($0).isEmpty && !uncommitted.contains($0)
            }
            if let path { return "node \(node.id) still has \(path)" }
        }
        return nil
    }

    /// The segments that begin with a batch which no majority has had the space for.
    ///
    /// It may still be committed, so it must stay.
    private func uncommittedFiles(of topic: String, on node: SimulatedNode) async -> [String] {
        let statuses = await node.node?.admin.partitions() ?? []
        return statuses.filter { $0.topic == topic }.flatMap { status in
            let directory = "/data/topics/\(topic)-\(status.partition)/"
            return node.disk.paths.filter { path in
                guard path.hasPrefix(directory), let end = status.highWatermark else {
                    return false
                }
                return Int64(path.dropFirst(directory.count).prefix(20)) ?? 0 >= max(1, end)
            }
        }
    }
}

extension CoverageMark {
    static let reserveLimitReached = Self("reserve-limit-reached")

    static let fullDiskMarks: [Self] = [
        walBatchRefused, walReserveUsed, checkpointReserveUsed, blockedDeletionFollowed,
        writtenAheadAbandoned, reserveLimitReached,
    ]
}
