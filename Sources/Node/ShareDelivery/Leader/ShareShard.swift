import Bytes
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// Share delivery for the partitions of one event loop.
package actor ShareShard: LoopActor {
    private static let maintenanceInterval = Nanoseconds.seconds(2)

    package nonisolated let loop: EventLoop
    nonisolated let context: ShareContext
    private let metrics: ShareMetrics
    private let monitor: QueueMonitor
    private let refusalLog: LogLimiter
    /// By Raft group: the partitions that this node leads, and that a share group has used.
    private var led: [UInt64: LedPartition] = [:]
    private var isMaintaining = false
    /// Records by group and topic id; `nil` until ``takeDeliveries()`` is called.
    private var deliveries: [String: [KafkaUUID: Int64]]?

    private init(_ context: ShareContext, _ metrics: ShareMetrics, _ monitor: QueueMonitor) {
        loop = context.loop
        self.context = context
        self.metrics = metrics
        self.monitor = monitor
        refusalLog = LogLimiter(every: .seconds(600), clock: context.loop.clock)
    }

    static func attach(
        _ context: ShareContext,
        _ metrics: ShareMetrics,
        _ monitor: QueueMonitor,
        to shard: isolated PartitionShard
    ) -> ShareShard {
        let observer = ShareShard(context, metrics, monitor)
        shard.features.add(observer)
        return observer
    }

    // MARK: Requests

    /// Acquires in the order of the targets, and lets the fetch wait where it finds nothing.
    package func acquire(in targets: [ShareTarget], _ round: ShareFetchRound) -> ShareFetchRound {
        var round = round
        // A session's end releases its records on this loop, so none may be acquired afterwards.
        for target in targets where !round.limits.isUsedUp && !round.member.hasLeft {
            do throws(ShareError) {
                let led = try partition(ofGroup: target.groupID)
                guard let delivery = try led.activate(round.member.group).acquire(&round) else {
                    continue
                }
                led.partition.traffic.fetched(
                    records: Int64(delivery.recordCount),
                    bytes: delivery.batches.count
                )
                deliveries?[round.member.group, default: [:]][led.partition.topicID, default: 0] &+=
                    Int64(delivery.recordCount)
                round.results.append((target.index, .success(delivery)))
            } catch {
                round.results.append((target.index, .failure(error)))
            }
        }
        return round
    }

    /// The records that were delivered since the last call, by group and topic id.
    package func takeDeliveries() -> [String: [KafkaUUID: Int64]] {
        defer { deliveries = [:] }
        return deliveries ?? [:]
    }

    /// Must follow a fetch's last round.
    package nonisolated func endWait(in targets: [ShareTarget], of group: String, _ signal: Signal)
    {
        loop.execute {
            self.onLoop { shard in
                for target in targets { shard.led[target.groupID]?[group]?.endWait(of: signal) }
            }
        }
    }

    /// Each target's place is its place in `wait`.
    package func acknowledge(
        _ items: [(target: ShareTarget, acknowledgements: [Acknowledgement])],
        by member: ShareMember,
        _ wait: AcknowledgementWait
    ) {
        for (target, acknowledgements) in items {
            let slot = wait.slot(target.index)
            do throws(ShareError) {
                try partition(ofGroup: target.groupID).activate(member.group)
                    .acknowledge(acknowledgements, by: member, slot)
            } catch {
                slot.finish(error)
            }
        }
    }

    nonisolated func releaseAll(of member: ShareMember) {
        loop.execute {
            self.onLoop { shard in
                for partition in shard.sorted { partition[member.group]?.releaseAll(of: member) }
            }
        }
    }

    /// `includingKept` is for a group's administration; nothing is delivered from a kept partition.
    func partition(
        ofGroup groupID: UInt64,
        includingKept: Bool = false
    ) throws(ShareError) -> LedPartition {
        if let known = led[groupID], includingKept || !known.partition.isKept { return known }
        guard let found = context.partition(ofGroup: groupID), let epoch = found.leaderEpoch else {
            throw ShareError(.notLeaderOrFollower)
        }
        guard includingKept || !found.isKept else { throw ShareError(.unknownTopicId) }
        if let refusal = found.startRefusal { throw ShareError(refusal) }
        let partition = LedPartition(found, leaderEpoch: epoch, context)
        led[groupID] = partition
        if !isMaintaining {
            isMaintaining = true
            Task(executorPreference: loop) { await self.maintain() }
        }
        return partition
    }

    /// Without the kept partitions, whose delivery state stays as it was.
    private var sorted: [LedPartition] {
        led.sorted { $0.key < $1.key }.map(\.value).filter { !$0.partition.isKept }
    }

    // MARK: In the background

    private func maintain() async {
        repeat {
            // Leadership can end while `sample` waits; one more round then clears what it reported.
            let isLast = led.isEmpty
            for partition in sorted { partition.maintain() }
            reportIssues()
            await sample()
            if isLast, led.isEmpty { break }
            await loop.sleep(for: Self.maintenanceInterval)
        } while true
        isMaintaining = false
    }

    private func reportIssues() {
        let (partitions, now) = (sorted, loop.clock.monotonic)
        report("dead_letters", partitions.flatMap(\.active).compactMap(\.deadLetterFailure))
        report("share_state_full", partitions.flatMap(\.active).compactMap(\.stall))
        let refusals = partitions.compactMap { $0.refusal?.failure(at: now) }
        report("share_group_refused", refusals)
        guard let first = refusals.first else { return }
        refusalLog.limited { _ in
            context.localNode.log.warning("a share group cannot start", ["detail": first])
        }
    }

    private func report(_ kind: String, _ issues: [String]) {
        let others = issues.count > 1 ? " (and \(issues.count - 1) more)" : ""
        context.localNode.conditions.set(
            "\(kind).\(loop.index)",
            to: issues.first.map {
                NodeCondition(severity: .warning, kind: kind, message: $0 + others)
            }
        )
    }

    private func sample() async {
        var samples = ShareMetrics.Samples()
        var readings: [QueueMonitor.Reading] = []
        let now = context.localNode.clusterClock.now
        for led in sorted {
            var expired: [String: Int64] = [:]
            let inUse = Set(led.active.filter(\.isInUse).map(\.group))
            for group in led.partition.log.shares.groups.keys.sorted() {
                let (summary, ready) = await led.figures(of: group)
                readings.append(.init(group, in: led.partition, summary, now: now))
                expired[group] = summary.expired
                let list = inUse.contains(group) ? \ShareMetrics.Samples.inUse : \.unused
                guard samples[keyPath: list].count < metrics.maxSamples else { continue }
                samples[keyPath: list].append(.init(group, led.partition.id, summary, ready: ready))
            }
            JobLosses.record(expired, in: led.partition, context.localNode)
        }
        metrics.set(samples, of: loop.index)
        monitor.update(readings, of: loop.index, now: loop.clock.monotonic)
    }

    private func leadershipChanged(of partition: Partition, leads: Bool) {
        for group in led.removeValue(forKey: partition.groupID)?.active ?? [] { group.retire() }
        guard leads, !partition.log.shares.groups.isEmpty else { return }
        // It fails for a kept partition, and for a trimmed leader, which hands over.
        try? self.partition(ofGroup: partition.groupID).maintain()
    }

    /// The entry in `led` stays: if the topic comes back, its groups must wait for their proposals.
    private func renamed(_ partition: Partition) {
        for group in led[partition.groupID]?.active ?? [] { group.retire() }
        guard !partition.log.shares.groups.isEmpty else { return }
        try? self.partition(ofGroup: partition.groupID).maintain()
    }
}

extension ShareShard: CommitObserver {
    package nonisolated func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?) {
        onLoop { $0.leadershipChanged(of: partition, leads: epoch != nil) }
    }

    package nonisolated func renamed(_ partition: Partition, from old: TopicPartition) {
        onLoop { $0.renamed(partition) }
    }

    package nonisolated func committed(_ partition: Partition) {
        guard partition.hasFeatureState else { return }
        onLoop { for group in $0.led[partition.groupID]?.active ?? [] { group.logChanged() } }
    }

    package nonisolated func stop() {
        onLoop { shard in
            for led in shard.sorted { shard.leadershipChanged(of: led.partition, leads: false) }
        }
    }
}
