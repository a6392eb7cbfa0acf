import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// Asks the leaders of partitions which records a planned configuration would delete.
struct LossSurvey: NodeCallHandler {
    private struct Query: Sendable, BinaryCodable {
        let group: UInt64
        let retention: RetentionLimits
        let tieringEnd: RetentionLimits

        static let layout = Layout(Self.init, \.group, \.retention, \.tieringEnd)
    }

    /// The records of one partition that clients see, split at the start that they would get.
    struct Split: Sendable, BinaryCodable {
        let deleted: Range<Offset>
        let remaining: Range<Offset>
        /// The size of the remaining records that the leader has only in the bucket.
        let remoteOnlyBytes: Int64

        static let layout = Layout(
            Self.init,
            fields: Field(\.deleted, as: offsets),
            Field(\.remaining, as: offsets),
            Field(\.remoteOnlyBytes, as: Int64.layout.nonNegative)
        )

        private static let offsets = Int64.layout.within(0..<1 << 62).typed(as: Offset.self).range
    }

    private static let call = NodeCall(
        .plannedLoss,
        request: .repeated(Query.layout, limit: maxPartitionsPerCall),
        response: .results(Split?.layout, limit: maxPartitionsPerCall)
    )
    private static let maxPartitionsPerCall = 1_024
    /// Retention is often shortened during an outage, so a plan must not wait long for a leader.
    private static let timeout = Nanoseconds.seconds(2)

    let cluster: ClusterState

    var routes: [any NodeCallRoute] {
        [Self.call.route { queries, _ in await respond(to: queries) }]
    }

    /// The responses, by Raft group; a node of release 0.5.0 gives none.
    func ask(about reductions: [Reduction]) async -> [UInt64: Split] {
        let (image, leaders) = (cluster.image, cluster.localNode.leaders)
        var byNode: [NodeID: [Query]] = [:]
        for reduction in reductions {
            for partition in reduction.partitions {
                guard let node = leaders.leader(of: partition, in: image) else { continue }
                byNode[node, default: []].append(
                    Query(
                        group: partition.groupID,
                        retention: reduction.retention,
                        tieringEnd: reduction.tieringEnd ?? .unlimited
                    )
                )
            }
        }
        let responses = await cluster.loop.mapInTasks(byNode.keys.sorted()) { [byNode] node in
            await ask(node, byNode[node] ?? [])
        }
        return responses.reduce(into: [:]) { $0.merge($1) { $1 } }
    }

    private func ask(_ node: NodeID, _ all: [Query]) async -> [UInt64: Split] {
        let deadline = cluster.loop.clock.monotonic + Self.timeout
        var found: [UInt64: Split] = [:]
        for first in stride(from: 0, to: all.count, by: Self.maxPartitionsPerCall) {
            let queries = Array(all[first...].prefix(Self.maxPartitionsPerCall))
            guard cluster.loop.clock.monotonic < deadline,
                let splits = await send(queries, to: node)
            else { break }
            for (query, split) in zip(queries, splits) { found[query.group] = split }
        }
        return found
    }

    private func send(_ queries: [Query], to node: NodeID) async -> [Split?]? {
        guard node != cluster.nodeID else { return await respond(to: queries) }
        guard cluster.isLive(node) else { return nil }
        return try? await cluster.network?.send(Self.call, queries, to: node, within: Self.timeout)
    }

    private func respond(to queries: [Query]) async -> [Split?] {
        // A search in a store that fails must leave the time to report the other partitions.
        let deadline = cluster.loop.clock.monotonic + Self.timeout / 2
        let tasks = queries.map { query in
            let shard = cluster.shards[Placement.loop(of: query.group, of: cluster.shards.count)]
            return Task(executorPreference: shard.loop) {
                await Self.split(by: query, on: shard, until: deadline)
            }
        }
        var splits: [Split?] = []
        for task in tasks { splits.append(await task.value) }
        return splits
    }

    /// An estimate: retention deletes whole segments, and so keeps some of these records for a while.
    private static func split(
        by query: Query,
        on shard: isolated PartitionShard,
        until deadline: MonotonicTime
    ) async -> Split? {
        guard let partition = shard.partition(ofGroup: query.group), partition.leaderEpoch != nil
        else { return nil }
        let (log, kept) = (partition.log, query.tieringEnd)
        let offsets = log.visibleStartOffset..<log.logEndOffset
        var start = log.startAfterTiering(bytes: kept.bytes, milliseconds: kept.milliseconds) ?? 0
        if case let limit = query.retention.bytes, limit >= 0,
            case let size = Int64(log.estimatedBytes(of: offsets)), size > limit
        {
            let share = Double(size - limit) / Double(size)
            start = max(
                start,
                offsets.lowerBound + Int64((Double(offsets.count) * share).rounded())
            )
        }
        if case let age = query.retention.milliseconds, age >= 0 {
            let found = await shard.offset(
                of: partition.id,
                group: query.group,
                .time(max(0, shard.localNode.clusterClock.now - age).rawValue),
                clientEpoch: -1,
                until: deadline
            )
            guard found.error == .none else { return nil }
            start = max(start, found.offset >= 0 ? found.offset : offsets.upperBound)
        }
        start = min(max(start, offsets.lowerBound), offsets.upperBound)
        return Split(
            deleted: offsets.lowerBound..<start,
            remaining: start..<offsets.upperBound,
            remoteOnlyBytes: Int64(log.missingRecords(from: start)?.byteCount ?? 0)
        )
    }
}
