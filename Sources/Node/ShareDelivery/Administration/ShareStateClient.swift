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
/// Kept topics are included: their partitions run on. Each call makes one attempt per partition, and has one result for each, in their order.
///
///     call      group as u32 length and bytes, then per partition its Raft group u64,
///               and for a change a state epoch i64 and the action
///     response  per partition an error i16, or a ``SharePartitionSummary``, or for a read an
///               error i16, a flag, and if that is set a ``SavedDelivery``
package final class ShareStateClient: Sendable {
    /// Keeps a call and its response far below the limit of payloads.
    static let maxPartitionsPerCall = 4_096
    private static let timeout = Int64.seconds(5)

    private let local: ShareStateServer
    private let environment: ShardEnvironment

    init(local: ShareStateServer, in environment: ShardEnvironment) {
        self.local = local
        self.environment = environment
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
        return await call(.changeShareState, group, partitions, on: loop, failure: { $0 }) {
            $1.write(changes[$0].stateEpoch)
            changes[$0].action.write(to: &$1)
        } decode: {
            try ErrorCode(from: &$0)
        }
    }

    package func describe(
        group: String,
        _ partitions: [SharePartitionID],
        on loop: EventLoop
    ) async -> [SharePartitionSummary] {
        await call(.describeShareState, group, partitions, on: loop, failure: { .init(error: $0) })
        {
            _,
            _ in
        } decode: {
            try SharePartitionSummary(from: &$0)
        }
    }

    /// The whole state, or `nil` where the group has none; from feature level 4 on.
    package func read(
        group: String,
        _ partitions: [SharePartitionID],
        on loop: EventLoop
    ) async -> [(error: ErrorCode, state: SavedDelivery?)] {
        await call(.readShareState, group, partitions, on: loop, failure: { ($0, nil) }) { _, _ in
        } decode: {
            (try ErrorCode(from: &$0), try $0.readFlag() ? try SavedDelivery(from: &$0) : nil)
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
        var places = Array(partitions.indices)
        while !places.isEmpty {
            let found = await read(group: group, places.map { partitions[$0] }, on: loop)
            var left: [Int] = []
            for (place, (error, state)) in zip(places, found) {
                if state != nil, state?.progress == nil {
                    left.append(place)
                } else {
                    results[place] = (error, state?.progress)
                }
            }
            places = left.count < places.count ? left : []
        }
        return results
    }

    private func call<Value>(
        _ operation: NodeOperation,
        _ group: String,
        _ partitions: [SharePartitionID],
        on loop: EventLoop,
        failure: (ErrorCode) -> Value,
        encode: (_ place: Int, inout ByteWriter) -> Void,
        decode: (inout ByteReader) throws -> Value
    ) async -> [Value] {
        var results = partitions.map { _ in failure(.requestTimedOut) }
        var byNode: [Int32: [ShareTarget]] = [:]
        let image = environment.published.current
        for (place, id) in partitions.enumerated() {
            do throws(ShareError) {
                let partition = try image.partition(id, in: image.storedTopic(id.topicID))
                guard let node = environment.leaders.leader(of: partition, in: image) else {
                    throw ShareError(.leaderNotAvailable)
                }
                byNode[node, default: []].append(
                    ShareTarget(place: place, groupID: partition.groupID)
                )
            } catch {
                results[place] = failure(error.code)
            }
        }
        var calls: [(targets: ArraySlice<ShareTarget>, task: Task<ByteSlice?, Never>)] = []
        for (node, all) in byNode.sorted(by: { $0.key < $1.key }) {
            for first in stride(from: 0, to: all.count, by: Self.maxPartitionsPerCall) {
                let targets = all[first...].prefix(Self.maxPartitionsPerCall)
                var out = ByteWriter(capacity: 256)
                out.write(group: group)
                for target in targets {
                    out.write(target.groupID)
                    encode(target.place, &out)
                }
                let payload = out.finishContiguous()
                let task = Task(executorPreference: loop) {
                    await self.send(operation, payload, to: node)
                }
                calls.append((targets, task))
            }
        }
        for (targets, task) in calls {
            var reader = ByteReader(await task.value ?? ByteSlice())
            for target in targets {
                if let result = try? decode(&reader) { results[target.place] = result }
            }
        }
        return results
    }

    private func send(
        _ operation: NodeOperation,
        _ payload: ByteSlice,
        to node: Int32
    ) async -> ByteSlice? {
        guard node != environment.leaders.nodeID else {
            return await local.serve(NodeCall(operation: operation, payload: payload, sender: node))
        }
        return try? await environment.calls()?.call(node, operation, payload, within: Self.timeout)
    }
}

extension MetadataImage {
    package func partition(_ id: SharePartitionID) throws(ShareError) -> Partition {
        try partition(id, in: topic(id.topicID))
    }

    fileprivate func partition(
        _ id: SharePartitionID,
        in topic: Topic?
    ) throws(ShareError) -> Partition {
        guard let topic else { throw ShareError(.unknownTopicId) }
        guard topic.partitions.indices.contains(Int(id.partition)) else {
            throw ShareError(.unknownTopicOrPartition)
        }
        return topic.partitions[Int(id.partition)]
    }
}
