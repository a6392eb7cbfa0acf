import Broker
import Bytes
import ClusterMetadata
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import LogStorage
import Operations
import Platform

/// The checks that run once all faults are healed.
final class FinalChecks: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private let world: ClusterWorld
    private let client: SimulatedClient
    private let nodes: [Int32]
    private let groups: [(name: String, topicPartitions: [TopicPartition])]
    /// The difference that the last check found.
    private(set) var state = ""
    private var missing = "no metadata"
    /// The partition that had the difference.
    private var odd: TopicPartition?

    init(
        _ world: ClusterWorld,
        _ nodes: [Int32],
        _ groups: [(name: String, topicPartitions: [TopicPartition])]
    ) {
        self.world = world
        self.nodes = nodes
        self.groups = groups
        client = SimulatedClient("finale", in: world)
    }

    /// Returns once all nodes agree on a leader for every partition, and its replicas have the same
    /// end.
    func awaitEqual() async {
        while let reason = await difference() {
            if reason != state { world.narrate("not yet whole: \(reason)") }
            state = reason
            await client.pause(upTo: .seconds(1))
        }
    }

    /// Each node's view of the given partition, or of the one that has not converged.
    func describe(_ topicPartition: TopicPartition? = nil) async -> [String] {
        guard let odd = topicPartition ?? odd else { return [] }
        var lines: [String] = []
        for node in world.nodes {
            let line = await node.node?.admin.describeReplica(of: odd) ?? "down"
            lines.append("\(odd) on node \(node.id): \(line)")
            let partition = node.image.topic(odd.topic)?.partitions
                .first { $0.index == odd.partition }
            let known = partition.map { "initial voters \($0.initialVoters), \($0.assignment)" }
            lines.append("node \(node.id) knows of it: \(known ?? "nothing")")
        }
        return lines
    }

    private struct Partition: Equatable, CustomStringConvertible {
        let topicPartition: TopicPartition
        let leader: Int32
        let replicas: [Int32]

        var description: String { "\(topicPartition) on \(replicas) led by \(leader)" }
    }

    /// All partitions as a node has them; `nil` when one has no leader.
    private func partitions(at node: Int32) async -> [Partition]? {
        guard let response = await client.refresh(at: node) else { return nil }
        var found: [Partition] = []
        let whole = world.nodes.filter {
            nodes.contains($0.id) && (!$0.isReplaced || $0.replacesEmptyDisk) && !$0.isRolledBack
        }.map(\.id)
        for topic in response.topics {
            guard let name = topic.name else { continue }
            for part in topic.partitions {
                let partition = TopicPartition(topic: name, partition: part.partitionIndex)
                // One of a topic with fewer replicas than nodes may be gone with a disk.
                let left = part.replicaNodes.filter(whole.contains)
                guard 2 * left.count > part.replicaNodes.count else { continue }
                guard part.leaderEpoch >= 0, nodes.contains(part.leaderId) else {
                    missing = "\(partition) is led by \(part.leaderId)"
                    odd = partition
                    return nil
                }
                found.append(
                    Partition(
                        topicPartition: partition,
                        leader: part.leaderId,
                        replicas: part.replicaNodes.filter(nodes.contains)
                    )
                )
            }
        }
        return found.sorted { $0.topicPartition < $1.topicPartition }
    }

    /// Describes a difference between the nodes; `nil` if they have converged.
    private func difference() async -> String? {
        guard let first = await partitions(at: nodes[0]) else { return missing }
        for node in nodes.dropFirst() {
            guard let other = await partitions(at: node) else { return missing }
            if let odd = first.first(where: { !other.contains($0) }) {
                self.odd = odd.topicPartition
                return "node \(nodes[0]) has \(odd), node \(node) not"
            }
            if let odd = other.first(where: { !first.contains($0) }) {
                self.odd = odd.topicPartition
                return "node \(node) has \(odd), node \(nodes[0]) not"
            }
        }
        var ends: [TopicPartition: Int64] = [:]
        for partition in first where !partition.topicPartition.topic.hasPrefix("__chronik") {
            for node in partition.replicas {
                let topicPartition = partition.topicPartition
                guard let found = await view(topicPartition, on: node, ReplicaView.watermarks)
                else {
                    odd = topicPartition
                    return "node \(node) does not show \(topicPartition)"
                }
                let end = ends[topicPartition] ?? found.high
                guard found.high == end else {
                    odd = topicPartition
                    return
                        "\(topicPartition) ends at \(found.high) on node \(node), elsewhere at \(end)"
                }
                ends[topicPartition] = end
            }
        }
        for topicPartition in world.topicPartitions + world.transactionalPartitions {
            world.finalEnds[topicPartition] = ends[topicPartition] ?? -1
        }
        return nil
    }

    // MARK: Reading all data

    func readEverything() async {
        var known: [Partition]?
        while known == nil {
            known = await partitions(at: nodes[0])
            if known == nil { await client.pause(upTo: .seconds(1)) }
        }
        let deadline = client.loop.clock.monotonicNanoseconds + Self.cleaningTime
        for partition in known ?? [] where !partition.topicPartition.topic.hasPrefix("__chronik") {
            // The undo workload's topics have their own ledger.
            if UndoWorkload.owns(partition.topicPartition.topic) { continue }
            await read(partition, cleanedBy: deadline)
        }
        await readTopics()
        for group in groups { await readCommitted(group.name, group.topicPartitions) }
    }

    private typealias Replica = (node: Int32, low: Int64, high: Int64, batches: [ByteSlice])

    /// Coordinators and cleaners may still write for a while: what is not at rest is read again.
    private func read(_ known: Partition, cleanedBy deadline: Int64) async {
        let topicPartition = known.topicPartition
        var partition = known
        var previous: [[ByteSlice]] = []
        for round in 1... {
            var found: [Replica] = []
            for node in partition.replicas {
                guard let held = await view(topicPartition, on: node, ReplicaView.batches) else {
                    continue
                }
                found.append((node, held.low, held.high, held.batches))
            }
            let isWhole = found.count == partition.replicas.count
            let events = events(of: found, topicPartition)
            var isCleaning = false
            if world.compactedTopics.contains(topicPartition.topic) {
                // One replica takes several fetches, and a cleaning may come between two of them.
                isCleaning =
                    previous != found.map(\.batches)
                    || (client.loop.clock.monotonicNanoseconds < deadline
                        && isDirty(events, topicPartition))
                previous = found.map(\.batches)
            }
            guard isWhole, !isCleaning, Set(found.map(\.high)).count == 1 || round >= Self.timeout
            else {
                await client.pause(upTo: .seconds(1))
                // A replica may have been about to leave.
                let now = await partitions(at: nodes[0])?.first {
                    $0.topicPartition == topicPartition
                }
                partition = now ?? partition
                continue
            }
            for event in events { world.record(event) }
            return checkStarts(of: found, partition)
        }
    }

    /// Asks a replica from offset 0 on; one that its node has trimmed, from where it really starts.
    private func view<Value>(
        _ partition: TopicPartition,
        on node: Int32,
        _ ask: (SimulatedClient, Int32, TopicPartition, Int64) async -> Value?
    ) async -> Value? {
        if let value = await ask(client, node, partition, 0) { return value }
        guard let admin = world.nodes.first(where: { $0.id == node })?.node?.admin,
            let start = await admin.storageOfReplicas()[partition]?.start.rawValue, start > 0
        else { return nil }
        return await ask(client, node, partition, start)
    }

    /// The history's rules excuse whatever lies below a replica's start.
    private func checkStarts(of replicas: [Replica], _ partition: Partition) {
        guard let latest = world.latestStart(of: partition.topicPartition) else { return }
        for replica in replicas
        where replica.low > latest
            && (replica.node != world.trimmedNode || replica.node == partition.leader)
        {
            world.report(
                .acknowledgedRecordLost,
                "\(partition) starts at \(replica.low) on node \(replica.node), and nothing deleted"
                    + " records from \(latest) on"
            )
        }
    }

    private static let timeout = 20
    /// Within this time, idle compacted partitions must be clean to their ends.
    private static let cleaningTime = Int64.seconds(120)

    private func events(of replicas: [Replica], _ partition: TopicPartition) -> [HistoryEvent.What]
    {
        let held: [HistoryEvent.What] = replicas.map {
            .replica(node: $0.node, partition, low: $0.low, high: $0.high, batches: $0.batches)
        }
        // A clock that was far ahead postpones cleaning, and the initial feature level rules it out.
        let isDue =
            world.clocks < (world.plan.isLong ? .drifted : .oneWrong)
            && world.nodes.contains { $0.image.featureLevel >= .level2 }
        guard isDue, !mayKeepHiddenJobs(partition), world.compaction(of: partition.topic) != nil,
            let end = replicas.first?.high
        else {
            return held
        }
        return held + [.cleaned(partition, offset: end)]
    }

    /// Compaction waits for the jobs that an undo of their deletion would bring back.
    private func mayKeepHiddenJobs(_ partition: TopicPartition) -> Bool {
        guard world.shares?.groups.contains(where: { $0.topics.contains(partition.topic) }) == true
        else { return false }
        return world.nodes.flatMap(\.image.undo.all).contains {
            $0.topic == partition.topic && $0.movesStart && $0.state == .kept
        }
    }

    private func isDirty(_ events: [HistoryEvent.What], _ partition: TopicPartition) -> Bool {
        let delays = HistoryEvent.CompactionDelays(minLag: 0, deleteRetention: 0)
        let history = [.compacted(topic: partition.topic, delays)] + events
        return HistoryChecker.breaks(.notCompacted, history.map { HistoryEvent(time: 0, $0) })
    }

    private func readTopics() async {
        while true {
            if let response = await client.refresh(at: nodes[0]) {
                world.record(
                    .topics(response.topics.map { ($0.name ?? "", $0.partitions.count) })
                )
                return
            }
            await client.pause(upTo: .seconds(1))
        }
    }

    private func readCommitted(_ group: String, _ partitions: [TopicPartition]) async {
        while true {
            if let node = await client.coordinator(of: group, at: nodes[0]),
                await CommittedOffsets.ask(
                    client,
                    node,
                    group: group,
                    partitions,
                    process: client.name
                ) != nil
            {
                return
            }
            await client.pause(upTo: .seconds(1))
        }
    }
}
