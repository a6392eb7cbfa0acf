import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// Changes and describes a share group's state at the leaders of its partitions.
///
/// Kept topics are included: their partitions run on. Each call makes one attempt per partition,
/// and has one result for each, in their order.
package final class ShareStateClient: Sendable {
    /// Keeps a call and its response far below the limit of payloads.
    static let maxPartitionsPerCall = 4_096
    private static let timeout = Nanoseconds.seconds(5)

    private let local: ShareStateServer
    private let localNode: LocalNode

    init(local: ShareStateServer, in localNode: LocalNode) {
        self.local = local
        self.localNode = localNode
    }

    /// After any error but `fencedStateEpoch` the change may be repeated; it may have been committed.
    package func change(
        group: String,
        _ changes: [ShareStateChange],
        on loop: EventLoop
    ) async -> [ErrorCode] {
        let partitions = changes.map {
            SharePartitionID(topicID: $0.topicID, partition: $0.partition)
        }
        return await callLeaders(of: partitions, failure: { $0 }) { node, targets in
            let items = targets.map { target in
                let change = changes[target.index]
                return ShareStateServer.Change(
                    groupID: target.groupID,
                    stateEpoch: change.stateEpoch,
                    action: change.action
                )
            }
            let request = ShareStateServer.Request(group: group, items: items)
            return Task(executorPreference: loop) { [self] in
                node == localNode.leaders.nodeID
                    ? await local.change(request)
                    : await send(ShareStateServer.changeCall, request, to: node)
            }
        }
    }

    package func describe(
        group: String,
        _ partitions: [SharePartitionID],
        on loop: EventLoop
    ) async -> [SharePartitionSummary] {
        await callLeaders(of: partitions, failure: { .init(error: $0) }) { node, targets in
            let request = ShareStateServer.Request(group: group, items: targets.map(\.groupID))
            return Task(executorPreference: loop) { [self] in
                node == localNode.leaders.nodeID
                    ? await local.describe(request)
                    : await send(ShareStateServer.describeCall, request, to: node)
            }
        }
    }

    /// The whole state, or `nil` where the group has none; from feature level 4 on.
    package func read(
        group: String,
        _ partitions: [SharePartitionID],
        on loop: EventLoop
    ) async -> [(error: ErrorCode, state: SavedDelivery?)] {
        await callLeaders(of: partitions, failure: { ($0, SavedDelivery?.none) }) { node, targets in
            let request = ShareStateServer.Request(group: group, items: targets.map(\.groupID))
            return Task(executorPreference: loop) { [self] in
                node == localNode.leaders.nodeID
                    ? await local.read(request)
                    : await send(ShareStateServer.readCall, request, to: node)
            }
        }
    }

    /// As ``read(group:_:on:)``, but asks again for the states that a response had no space for.
    package func readWhole(
        group: String,
        _ partitions: [SharePartitionID],
        on loop: EventLoop
    ) async -> [(error: ErrorCode, progress: ByteSlice?)] {
        var results: [(error: ErrorCode, progress: ByteSlice?)] = partitions.map { _ in
            (.messageTooLarge, nil)
        }
        var indices = Array(partitions.indices)
        while !indices.isEmpty {
            let found = await read(group: group, indices.map { partitions[$0] }, on: loop)
            var left: [Int] = []
            for (index, (error, state)) in zip(indices, found) {
                if state != nil, state?.progress == nil {
                    left.append(index)
                } else {
                    results[index] = (error, state?.progress)
                }
            }
            indices = left.count < indices.count ? left : []
        }
        return results
    }

    /// One result per partition; `start` begins the call for some partitions of one leader.
    private func callLeaders<Value: Sendable>(
        of partitions: [SharePartitionID],
        failure: (ErrorCode) -> Value,
        start: (_ leader: NodeID, ArraySlice<ShareTarget>) -> Task<[Value]?, Never>
    ) async -> [Value] {
        var results = partitions.map { _ in failure(.requestTimedOut) }
        var byNode: [NodeID: [ShareTarget]] = [:]
        let image = localNode.published.current
        for (index, id) in partitions.enumerated() {
            do throws(ShareError) {
                let partition = try id.resolve(in: image.storedTopic(id.topicID))
                guard let node = localNode.leaders.leader(of: partition, in: image) else {
                    throw ShareError(.leaderNotAvailable)
                }
                byNode[node, default: []].append(
                    ShareTarget(index: index, groupID: partition.groupID)
                )
            } catch {
                results[index] = failure(error.code)
            }
        }
        var calls: [(targets: ArraySlice<ShareTarget>, task: Task<[Value]?, Never>)] = []
        for (node, all) in byNode.sorted(by: { $0.key < $1.key }) {
            for first in stride(from: 0, to: all.count, by: Self.maxPartitionsPerCall) {
                let targets = all[first...].prefix(Self.maxPartitionsPerCall)
                calls.append((targets, start(node, targets)))
            }
        }
        for (targets, task) in calls {
            for (target, result) in zip(targets, await task.value ?? []) {
                results[target.index] = result
            }
        }
        return results
    }

    private func send<Request, Response>(
        _ call: NodeCall<Request, Response>,
        _ request: Request,
        to node: NodeID
    ) async -> Response? {
        try? await localNode.calls()?.send(call, request, to: node, within: Self.timeout)
    }
}

extension SharePartitionID {
    /// Finds the partition in `topic`, which the caller has looked up by ``topicID``.
    package func resolve(
        in topic: MetadataImage.Topic?
    ) throws(ShareError) -> MetadataImage.Partition {
        guard let topic else { throw ShareError(.unknownTopicId) }
        guard topic.partitions.indices.contains(Int(partition)) else {
            throw ShareError(.unknownTopicOrPartition)
        }
        return topic.partitions[Int(partition)]
    }
}
