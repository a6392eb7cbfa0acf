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
    private let client: KafkaClient
    private let nodes: [Int32]
    private let groups: [(name: String, places: [TopicPartition])]
    /// The difference that the last check found.
    private(set) var state = ""
    private var missing = "no metadata"
    /// The partition that had the difference.
    private var odd: TopicPartition?

    init(
        _ world: ClusterWorld,
        _ nodes: [Int32],
        _ groups: [(name: String, places: [TopicPartition])]
    ) {
        self.world = world
        self.nodes = nodes
        self.groups = groups
        client = KafkaClient("finale", in: world)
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
    func describe(_ place: TopicPartition? = nil) async -> [String] {
        guard let odd = place ?? odd else { return [] }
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
        let place: TopicPartition
        let leader: Int32
        let replicas: [Int32]

        var description: String { "\(place) on \(replicas) led by \(leader)" }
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
                let place = TopicPartition(topic: name, partition: part.partitionIndex)
                // One of a topic with fewer replicas than nodes may be gone with a disk.
                let left = part.replicaNodes.filter(whole.contains)
                guard 2 * left.count > part.replicaNodes.count else { continue }
                guard part.leaderEpoch >= 0, nodes.contains(part.leaderId) else {
                    missing = "\(place) is led by \(part.leaderId)"
                    odd = place
                    return nil
                }
                found.append(
                    Partition(
                        place: place,
                        leader: part.leaderId,
                        replicas: part.replicaNodes.filter(nodes.contains)
                    )
                )
            }
        }
        return found.sorted { $0.place < $1.place }
    }

    /// Describes a difference between the nodes; `nil` if they have converged.
    private func difference() async -> String? {
        guard let first = await partitions(at: nodes[0]) else { return missing }
        for node in nodes.dropFirst() {
            guard let other = await partitions(at: node) else { return missing }
            if let odd = first.first(where: { !other.contains($0) }) {
                self.odd = odd.place
                return "node \(nodes[0]) has \(odd), node \(node) not"
            }
            if let odd = other.first(where: { !first.contains($0) }) {
                self.odd = odd.place
                return "node \(node) has \(odd), node \(nodes[0]) not"
            }
        }
        var ends: [TopicPartition: Int64] = [:]
        for partition in first where !partition.place.topic.hasPrefix("__chronik") {
            for node in partition.replicas {
                let place = partition.place
                guard let found = await view(place, on: node, ReplicaView.watermarks) else {
                    odd = place
                    return "node \(node) does not show \(place)"
                }
                let end = ends[place] ?? found.high
                guard found.high == end else {
                    odd = place
                    return "\(place) ends at \(found.high) on node \(node), elsewhere at \(end)"
                }
                ends[place] = end
            }
        }
        for place in world.places + world.transactionalPlaces {
            world.finalEnds[place] = ends[place] ?? -1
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
        for partition in known ?? [] where !partition.place.topic.hasPrefix("__chronik") {
            // The undo workload's topics have their own ledger.
            if UndoWorkload.owns(partition.place.topic) { continue }
            await read(partition, cleanedBy: deadline)
        }
        await readTopics()
        for group in groups { await readCommitted(group.name, group.places) }
    }

    private typealias Replica = (node: Int32, low: Int64, high: Int64, batches: [ByteSlice])

    /// Coordinators and cleaners may still write for a while: what is not at rest is read again.
    private func read(_ known: Partition, cleanedBy deadline: Int64) async {
        let place = known.place
        var partition = known
        var previous: [[ByteSlice]] = []
        for round in 1... {
            var found: [Replica] = []
            for node in partition.replicas {
                guard let held = await view(place, on: node, ReplicaView.batches) else { continue }
                found.append((node, held.low, held.high, held.batches))
            }
            let isWhole = found.count == partition.replicas.count
            let events = events(of: found, place)
            var isCleaning = false
            if world.compactedTopics.contains(place.topic) {
                // One replica takes several fetches, and a cleaning may come between two of them.
                isCleaning =
                    previous != found.map(\.batches)
                    || (client.loop.clock.monotonicNanoseconds < deadline && isDirty(events, place))
                previous = found.map(\.batches)
            }
            guard isWhole, !isCleaning, Set(found.map(\.high)).count == 1 || round >= Self.timeout
            else {
                await client.pause(upTo: .seconds(1))
                // A replica may have been about to leave.
                let now = await partitions(at: nodes[0])?.first { $0.place == place }
                partition = now ?? partition
                continue
            }
            for event in events { world.record(event) }
            return checkStarts(of: found, partition)
        }
    }

    /// Asks a replica from offset 0 on; one that its node has trimmed, from where it really starts.
    private func view<Value>(
        _ place: TopicPartition,
        on node: Int32,
        _ ask: (KafkaClient, Int32, TopicPartition, Int64) async -> Value?
    ) async -> Value? {
        if let value = await ask(client, node, place, 0) { return value }
        guard let admin = world.nodes.first(where: { $0.id == node })?.node?.admin,
            let start = await admin.storageOfReplicas()[place]?.start.rawValue, start > 0
        else { return nil }
        return await ask(client, node, place, start)
    }

    /// The history's rules excuse whatever lies below a replica's start.
    private func checkStarts(of replicas: [Replica], _ partition: Partition) {
        guard let latest = world.latestStart(of: partition.place) else { return }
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

    private func events(of replicas: [Replica], _ place: TopicPartition) -> [HistoryEvent.What] {
        let held: [HistoryEvent.What] = replicas.map {
            .replica(node: $0.node, place, low: $0.low, high: $0.high, batches: $0.batches)
        }
        // A clock that was far ahead postpones cleaning, and the initial feature level rules it out.
        let isDue =
            world.clocks < (world.plan.isLong ? .drifted : .oneWrong)
            && world.nodes.contains { $0.image.featureLevel >= .level2 }
        guard isDue, world.compaction(of: place.topic) != nil, let end = replicas.first?.high else {
            return held
        }
        return held + [.cleaned(place, offset: end)]
    }

    private func isDirty(_ events: [HistoryEvent.What], _ place: TopicPartition) -> Bool {
        let delays = HistoryEvent.CompactionDelays(minLag: 0, deleteRetention: 0)
        let history = [.compacted(topic: place.topic, delays)] + events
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

    private func readCommitted(_ group: String, _ places: [TopicPartition]) async {
        while true {
            if let node = await client.coordinator(of: group, at: nodes[0]),
                await CommittedOffsets.ask(
                    client,
                    node,
                    group: group,
                    places,
                    process: client.name
                ) != nil
            {
                return
            }
            await client.pause(upTo: .seconds(1))
        }
    }
}
