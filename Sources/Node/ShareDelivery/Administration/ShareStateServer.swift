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
    /// A share group, and an item per partition.
    struct Request<Item: BinaryCodable & Sendable>: Sendable, BinaryCodable {
        let group: String
        let items: [Item]

        static var layout: Layout<Self> {
            Layout(
                Self.init,
                fields: Field({ $0.group }, as: .longText),
                Field(
                    { $0.items },
                    as: .repeated(Item.layout, limit: ShareStateClient.maxPartitionsPerCall)
                )
            )
        }
    }

    struct Change: Sendable, BinaryCodable {
        let groupID: UInt64
        let stateEpoch: ShareStateEpoch
        let action: ShareStateChange.Action

        static let layout = Layout(Self.init, \.groupID, \.stateEpoch, \.action)
    }

    static let changeCall = NodeCall(
        .changeShareState,
        request: Request<Change>.layout,
        response: .results(.anyErrorCode)
    )
    /// The items of this call and of the next are Raft groups.
    static let describeCall = NodeCall(
        .describeShareState,
        request: Request<UInt64>.layout,
        response: .results(
            SharePartitionSummary.layout,
            limit: ShareStateClient.maxPartitionsPerCall
        )
    )
    static let readCall = NodeCall(
        .readShareState,
        request: Request<UInt64>.layout,
        response: .results(
            .pair(.anyErrorCode, SavedDelivery?.layout),
            limit: ShareStateClient.maxPartitionsPerCall
        )
    )
    /// The limit for the states in one response; further ones are reported by their start offsets
    /// alone.
    private static let maxProgressBytes = 4 << 20
    private static let searchTimeout = Nanoseconds.seconds(4)

    let shards: [ShareShard]
    let metadata: MetadataService

    var routes: [any NodeCallRoute] {
        [
            Self.changeCall.route { request, _ in await change(request) },
            Self.describeCall.route { request, _ in await describe(request) },
            Self.readCall.route { request, _ in await read(request) },
        ]
    }

    func describe(_ request: Request<UInt64>) async -> [SharePartitionSummary] {
        await metadata.loop.mapInTasks(request.items) {
            await Self.describe(request.group, in: $0, on: shard(of: $0))
        }
    }

    /// `nil` refuses the call.
    func change(_ request: Request<Change>) async -> [ErrorCode]? {
        // Current metadata makes the first delivery follow the configuration set before the group
        // started.
        guard let image = try? await metadata.linearizableImage(), image.featureLevel >= .level3
        else { return nil }
        return await metadata.loop.mapInTasks(request.items) {
            await Self.apply($0, of: request.group, on: shard(of: $0.groupID))
        }
    }

    private func shard(of groupID: UInt64) -> ShareShard {
        shards[Placement.loop(of: groupID, of: shards.count)]
    }

    func read(_ request: Request<UInt64>) async -> [(ErrorCode, SavedDelivery?)] {
        let results = await metadata.loop.mapInTasks(request.items) {
            await Self.progress(of: request.group, in: $0, on: shard(of: $0))
        }
        var budget = Self.maxProgressBytes
        return results.map { error, progress in
            guard let progress else { return (error, nil) }
            let bytes = progress.encoded()
            let fits = bytes.count <= budget
            if fits { budget -= bytes.count }
            return (error, SavedDelivery(start: progress.start, progress: fits ? bytes : nil))
        }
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

    private static func apply(
        _ change: Change,
        of group: String,
        on shard: isolated ShareShard
    ) async -> ErrorCode {
        guard let led = try? shard.partition(ofGroup: change.groupID, includingKept: true)
        else { return .notLeaderOrFollower }
        let (partition, stateEpoch, action) = (led.partition, change.stateEpoch, change.action)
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
                    let end = partition.log.logEndOffset
                    decided = .restore(saved.restarted(in: stateEpoch, end: end))
                }
                if keepsJobs(of: group, before: action, in: partition, shard.context) {
                    let compacted = CompactionState(partition.log.sections).upTo
                    try await commit(
                        ShareCommand(
                            group: group,
                            stateEpoch: stateEpoch,
                            .keepJobs(compactedBefore: compacted)
                        ),
                        to: partition
                    )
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

    /// Whether the change replaces a queue's state that an undo may bring back.
    private static func keepsJobs(
        of group: String,
        before action: ShareStateChange.Action,
        in partition: Partition,
        _ context: ShareContext
    ) -> Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .holdEndsWithGroup { return false }
        #endif
        // A link copies the source's progress this way, which is no act.
        if case .restore = action, partition.configuration.mirror.isUnpromoted { return false }
        return partition.log.shares.groups[group] != nil
            && context.configurations[group].usesQueueSettings
            && context.localNode.published.read {
                $0.featureLevel >= .level5 && UndoPolicy($0).retention > 0
            }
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
    ) async throws(ShareError) -> Offset {
        let (first, end) = (partition.log.visibleStartOffset, partition.log.logEndOffset)
        switch start {
        case .latest: return end
        case .earliest: return first
        case .offset(let offset): return min(max(offset, first), end)
        case .duration(let milliseconds):
            let clock = context.loop.clock
            let found = await context.shard?.offset(
                of: partition.id,
                group: partition.groupID,
                .time(max(clock.wall.rawValue, milliseconds.rawValue) - milliseconds.rawValue),
                clientEpoch: -1,
                until: clock.monotonic + searchTimeout
            )
            guard let found, found.error == .none else {
                throw ShareError(found?.error ?? .notLeaderOrFollower)
            }
            return found.offset < 0 ? end : found.offset
        }
    }
}
