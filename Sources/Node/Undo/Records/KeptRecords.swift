import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaWire
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime
import ShareDelivery

/// Describes and reveals the records that partitions keep for acts, at the partitions' leaders.
package struct KeptRecords: NodeCallHandler {
    private struct Request: Sendable, BinaryCodable {
        /// The acts to reveal.
        var acts: [Int64] = []
        /// The Raft groups to describe, as of after the reveal.
        var groups: [UInt64] = []
        /// The share group whose jobs to check; from feature level 5 on.
        var queue = ""

        static let layout = Layout(
            { Self(acts: $0, groups: $1) },
            fields: Field(
                \.acts,
                as: .list(.standard, count: .uint16.atMost(HiddenRecords.maxActs))
            ),
            Field(\.groups, as: .repeated(.standard, limit: maxPartitionsPerCall))
        )
        /// The queue comes first, because the groups take the rest of the payload.
        static let level5Layout = Layout<Self>(
            { Self(acts: $1.acts, groups: $1.groups, queue: $0) },
            fields: Field(\.queue, as: .longText),
            Field(\.self, as: layout)
        )
    }

    private static let call = NodeCall(
        .keptRecords,
        request: Request.layout,
        response: .results(KeptPartition?.layout, limit: maxPartitionsPerCall)
    )
    private static let level5Call = NodeCall(
        .keptRecordsAndJobs,
        request: Request.level5Layout,
        response: .results(.optional(KeptPartition.level5Layout), limit: maxPartitionsPerCall)
    )
    /// Keeps a response below the limit of payloads, whatever the partitions hide.
    private static let maxPartitionsPerCall = 256
    private static let timeout = Nanoseconds.seconds(5)

    private let cluster: ClusterState

    package init(cluster: ClusterState, calls: NodeCallRouter) {
        self.cluster = cluster
        calls.register(self)
    }

    /// Per topic and partition; `nil` where no leader responds.
    func describe(
        _ topics: [MetadataImage.Topic],
        for queue: String = ""
    ) async -> [KafkaUUID: [KeptPartition?]] {
        let found = await ask(topics.flatMap(\.partitions), Request(queue: queue))
        return Dictionary(topics.map { ($0.id, $0.partitions.map { found[$0.groupID] }) }) { $1 }
    }

    /// Whether every partition has committed that the acts hide nothing.
    func reveal(_ acts: [Int64], in topic: MetadataImage.Topic) async -> Bool {
        for first in stride(from: 0, to: acts.count, by: HiddenRecords.maxActs) {
            let some = Array(acts[first...].prefix(HiddenRecords.maxActs))
            let found = await ask(Array(topic.partitions), Request(acts: some))
            guard found.count == topic.partitions.count,
                !found.values.contains(where: { $0.hidden.contains { some.contains($0.act) } })
            else { return false }
        }
        return true
    }

    /// Returns the reports of the leaders that respond, by Raft group.
    private func ask(
        _ partitions: [MetadataImage.Partition],
        _ request: Request
    ) async -> [UInt64: KeptPartition] {
        let (image, leaders) = (cluster.image, cluster.localNode.leaders)
        var byNode: [NodeID: [UInt64]] = [:]
        for partition in partitions {
            guard let node = leaders.leader(of: partition, in: image) else { continue }
            byNode[node, default: []].append(partition.groupID)
        }
        let calls = byNode.sorted { $0.key < $1.key }.map { node, groups in
            Task(executorPreference: cluster.loop) { await ask(node, groups, request) }
        }
        var found: [UInt64: KeptPartition] = [:]
        for call in calls { found.merge(await call.value) { $1 } }
        return found
    }

    private func ask(
        _ node: NodeID,
        _ all: [UInt64],
        _ request: Request
    ) async -> [UInt64: KeptPartition] {
        var found: [UInt64: KeptPartition] = [:]
        for first in stride(from: 0, to: all.count, by: Self.maxPartitionsPerCall) {
            let groups = Array(all[first...].prefix(Self.maxPartitionsPerCall))
            let part = Request(acts: request.acts, groups: groups, queue: request.queue)
            let partitions = await send(part, to: node) ?? []
            for case let (group, partition?) in zip(groups, partitions) { found[group] = partition }
            guard partitions.count >= groups.count else { break }
        }
        return found
    }

    private func send(_ request: Request, to node: NodeID) async -> [KeptPartition?]? {
        guard node != cluster.nodeID else { return await respond(to: request) }
        let call = cluster.image.featureLevel >= .level5 ? Self.level5Call : Self.call
        return try? await cluster.network?.send(call, request, to: node, within: Self.timeout)
    }

    package var routes: [any NodeCallRoute] {
        [Self.call, Self.level5Call].map { $0.route { request, _ in await respond(to: request) } }
    }

    private func respond(to request: Request) async -> [KeptPartition?] {
        // All at once, so that the reveals share their syncs.
        let tasks = request.groups.map { group in
            let shard = cluster.shards[Placement.loop(of: group, of: cluster.shards.count)]
            return Task(executorPreference: shard.loop) {
                await Self.describe(group, for: request, on: shard)
            }
        }
        var partitions: [KeptPartition?] = []
        for task in tasks { partitions.append(await task.value) }
        return partitions
    }

    private static func describe(
        _ group: UInt64,
        for request: Request,
        on shard: isolated PartitionShard
    ) async -> KeptPartition? {
        guard let partition = shard.partition(ofGroup: group), partition.leaderEpoch != nil else {
            return nil
        }
        // Also where the acts have hidden nothing yet: a command of theirs may be on its way.
        if case let acts = request.acts, !acts.isEmpty {
            let payload = RaftPayload(PartitionCommand.hiding(.reveal(acts: acts)).encoded())
            guard (try? await partition.replica.proposeAndWait(payload)) != nil else { return nil }
        }
        var found = KeptPartition(partition.log)
        let compacted = CompactionState(partition.log.sections).upTo
        if compacted > partition.log.shares.keptJobs[request.queue]?.compactionLimit ?? 0 {
            found.jobsCompactedBefore = compacted
        }
        // An uncommitted batch may open a transaction.
        if partition.isKept, partition.nextOffset > partition.log.logEndOffset {
            found.hasOpenTransactions = true
        }
        return found
    }
}
