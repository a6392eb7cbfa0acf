import ClusterMetadata
import ControlPlane
import KafkaProtocol
import NodeCore
import Platform

/// Has every node take a step on the partitions that it leads, with one call per node.
struct ClusterMirrors: Sendable {
    /// The reports of the nodes that responded.
    struct Reports: Sendable {
        var partitions: [TopicPartition: MirrorReport] = [:]
        var issues: [String] = []
        var followedAt: WallTime?

        mutating func add(_ node: NodeMirrorReport) {
            for report in node.partitions {
                // A deposed leader may report too, and knows less.
                if let known = partitions[report.id], report.outcome != .done,
                    known.outcome == .done
                {
                    continue
                }
                if let known = partitions[report.id], known.outcome == report.outcome,
                    known.mirroredEnd > report.mirroredEnd
                {
                    continue
                }
                partitions[report.id] = report
            }
            issues += node.issues.filter { !issues.contains($0) }
            followedAt = [followedAt, node.followedAt].compactMap { $0 }.max()
        }
    }

    let cluster: ClusterState
    let local: LocalMirrors

    func ask(
        _ step: MirrorCall.Step,
        of link: ClusterLink,
        topics: [MirroredTopic] = [],
        starts: [MirrorCall.Start] = []
    ) async -> Reports {
        let call = MirrorCall(
            step: step,
            linkID: link.id,
            topics: topics.map(\.topic.id),
            starts: starts
        )
        let timeout: Nanoseconds =
            [.status, .moveStarts].contains(step) ? .seconds(2) : .seconds(60)
        let nodes = cluster.nodeIDs.filter(cluster.isLive)
        let responses = await cluster.loop.concurrently(nodes) { node -> NodeMirrorReport? in
            guard node != cluster.nodeID else { return await local.perform(call) }
            return try? await cluster.network?.send(
                LocalMirrors.call,
                call,
                to: node,
                within: timeout
            )
        }
        var reports = Reports()
        for case let response? in responses { reports.add(response) }
        return reports
    }
}

extension EventLoop {
    /// Runs `operation` for the items on this loop, `limit` at a time; the results are in their order.
    func concurrently<Item: Sendable, Value: Sendable>(
        _ items: [Item],
        limit: Int = 32,
        _ operation: @escaping @Sendable (Item) async -> Value
    ) async -> [Value] {
        await withTaskGroup(of: (Int, Value).self) { group in
            var results: [(Int, Value)] = []
            for (index, item) in items.enumerated() {
                if index >= limit, let result = await group.next() { results.append(result) }
                group.addTask(executorPreference: self) { (index, await operation(item)) }
            }
            while let result = await group.next() { results.append(result) }
            return results.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }
}
