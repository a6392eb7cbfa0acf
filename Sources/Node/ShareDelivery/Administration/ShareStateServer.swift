import Bytes
import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Serves the calls of a ``ShareStateClient`` for the partitions that this node leads.
struct ShareStateServer: NodeCallHandler {
    /// A call's partitions; a description has no changes.
    struct Request {
        let group: String
        var groupIDs: [UInt64] = []
        var changes: [(stateEpoch: Int64, action: ShareStateChange.Action)] = []

        init(_ call: NodeCall) throws(MalformedBytes) {
            var reader = ByteReader(call.payload)
            group = try reader.readGroup()
            while reader.remaining > 0 {
                guard groupIDs.count < ShareStateClient.maxPartitionsPerCall else {
                    throw .trailingBytes(reader.remaining)
                }
                groupIDs.append(try reader.read())
                guard call.operation == .changeShareState else { continue }
                changes.append((try reader.read(), try ShareStateChange.Action(from: &reader)))
            }
        }
    }

    static let operations: [NodeOperation] = [
        .changeShareState, .describeShareState, .readShareState,
    ]
    /// Of the states in one response; the others are reported by their start offsets alone.
    private static let maxProgressBytes = 4 << 20
    private static let searchTimeout = Int64.seconds(4)

    let shards: [ShareShard]
    let metadata: MetadataService

    func serve(_ call: NodeCall) async -> ByteSlice? {
        guard let request = try? Request(call) else { return nil }
        let places = Array(request.groupIDs.indices)
        var out = ByteWriter(capacity: 64)
        guard call.operation != .readShareState else { return await readStates(request) }
        guard call.operation == .changeShareState else {
            let summaries = await metadata.loop.mapInTasks(places) {
                await Self.describe(
                    request.group,
                    in: request.groupIDs[$0],
                    on: shard(of: request.groupIDs[$0])
                )
            }
            for summary in summaries { summary.write(to: &out) }
            return out.finishContiguous()
        }
        // So the first delivery follows the configuration that was set before the group started.
        guard let image = try? await metadata.linearizableImage(), image.featureLevel >= .level3
        else { return nil }
        let errors = await metadata.loop.mapInTasks(places) {
            await Self.change(request, at: $0, on: shard(of: request.groupIDs[$0]))
        }
        for error in errors { out.write(error.rawValue) }
        return out.finishContiguous()
    }

    private func shard(of groupID: UInt64) -> ShareShard {
        shards[Placement.loop(of: groupID, of: shards.count)]
    }

    private func readStates(_ request: Request) async -> ByteSlice {
        let results = await metadata.loop.mapInTasks(request.groupIDs) {
            await Self.progress(of: request.group, in: $0, on: shard(of: $0))
        }
        var out = ByteWriter(capacity: 256)
        var budget = Self.maxProgressBytes
        for (error, progress) in results {
            out.write(error.rawValue)
            out.write(flag: progress != nil)
            guard let progress else { continue }
            let bytes = progress.encoded()
            let fits = bytes.count <= budget
            if fits { budget -= bytes.count }
            SavedDelivery(start: progress.start, progress: fits ? bytes : nil).write(to: &out)
        }
        return out.finishContiguous()
    }

    private static func progress(
        of group: String,
        in groupID: UInt64,
        on shard: isolated ShareShard
    ) async -> (ErrorCode, ShareProgress?) {
        guard let led = try? shard.partition(ofGroup: groupID, includingKept: true),
            await led.partition.confirmsLead()
        else { return (.notLeaderOrFollower, nil) }
        return (.none, led.partition.log.shares.groups[group])
    }

    private static func describe(
        _ group: String,
        in groupID: UInt64,
        on shard: isolated ShareShard
    ) async -> SharePartitionSummary {
        guard let led = try? shard.partition(ofGroup: groupID), await led.partition.confirmsLead()
        else { return SharePartitionSummary(error: .notLeaderOrFollower) }
        return await led.summary(of: group)
    }

    private static func change(
        _ request: Request,
        at place: Int,
        on shard: isolated ShareShard
    ) async -> ErrorCode {
        guard let led = try? shard.partition(ofGroup: request.groupIDs[place], includingKept: true)
        else {
            return .notLeaderOrFollower
        }
        let (partition, group) = (led.partition, request.group)
        let (stateEpoch, action) = request.changes[place]
        if stateEpoch > partition.log.shares.stateEpoch(of: group) ?? .min {
            do throws(ShareError) {
                if action != .delete { try led.checkCapacity(for: group) }
                let decided: ShareCommand.Action
                switch action {
                case .delete: decided = .delete
                case .start(let start):
                    let first = try await offset(for: start, in: partition, shard.context)
                    let compacted = QueueSource(partition: partition, context: shard.context)
                        .compactedEnd
                    let state = ShareProgress(
                        stateEpoch: stateEpoch,
                        start: first,
                        compactedBefore: compacted
                    )
                    decided = first < compacted ? .restore(state) : .start(at: first)
                case .restore(let bytes):
                    guard let saved = try? ShareProgress(decoding: bytes) else {
                        throw ShareError(.corruptMessage)
                    }
                    let end = partition.log.logEndOffset.rawValue
                    decided = .restore(saved.restarted(in: stateEpoch, end: end))
                }
                try await commit(
                    ShareCommand(group: group, stateEpoch: stateEpoch, decided),
                    to: partition
                )
            } catch {
                return error.code
            }
            led[group]?.refresh()
        }
        return partition.log.shares.stateEpoch(of: group) ?? .min > stateEpoch
            ? .fencedStateEpoch : .none
    }

    private static func commit(
        _ command: ShareCommand,
        to partition: Partition
    ) async throws(ShareError) {
        do {
            _ = try await partition.replica.applied { () throws(RaftError) in
                // A restored partition takes no entry before it serves.
                guard partition.leaderEpoch != nil else { throw .notLeader(leader: nil) }
                return try partition.replica.propose(
                    RaftPayload(PartitionCommand.share(command).encoded())
                )
            }
        } catch {
            throw ShareError(AppendError(proposing: error).code)
        }
    }

    /// Always within the log: a start beyond its end would skip records that are not written yet.
    private static func offset(
        for start: ShareStart,
        in partition: Partition,
        _ context: ShareContext
    ) async throws(ShareError) -> Int64 {
        let (first, end) = (
            partition.log.visibleStartOffset.rawValue, partition.log.logEndOffset.rawValue
        )
        switch start {
        case .latest: return end
        case .earliest: return first
        case .offset(let offset): return min(max(offset, first), end)
        case .duration(let milliseconds):
            let clock = context.loop.clock
            let found = await context.shard?.offset(
                of: partition.id,
                group: partition.groupID,
                .time(max(clock.wallMilliseconds, milliseconds) - milliseconds),
                clientEpoch: -1,
                until: clock.monotonicNanoseconds + searchTimeout
            )
            guard let found, found.error == .none else {
                throw ShareError(found?.error ?? .notLeaderOrFollower)
            }
            return found.offset < 0 ? end : found.offset
        }
    }
}
