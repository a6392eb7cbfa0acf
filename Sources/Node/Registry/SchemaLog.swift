import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import RaftRuntime
import Synchronization

/// Reads `_schemas` and appends to it, through its leader on this node or another.
package final class SchemaLog: NodeCallHandler {
    /// A reader's position in the log.
    struct Position: Sendable, Equatable, BinaryCodable {
        let groupID: UInt64
        var offset: Offset = 0
        /// The leader epoch of the batch before the offset.
        var epoch: LeaderEpoch = -1

        static let layout = Layout(
            Self.init,
            fields: Field(\.groupID),
            Field(\.offset, as: Int64.layout.nonNegative.typed(as: Offset.self)),
            Field(\.epoch)
        )
    }

    struct Response: Sendable, BinaryCodable {
        enum Status: UInt8 {
            case done
            /// For a read, the log no longer has what was read before; for an append, it has more.
            case mismatch
            /// Nothing was done.
            case refused
            /// An append may be committed.
            case unknown
            /// Appended, and another append has had a mismatch since the last one.
            case doneBeforeOthers
        }

        let status: Status
        var error = ErrorCode.none
        var end: Offset = 0
        var batches = ByteSlice()

        static let layout = Layout(
            { Self(status: Status(rawValue: $0) ?? .unknown, error: $1, end: $2, batches: $3) },
            fields: Field(\.status.rawValue),
            Field(\.error, as: .anyErrorCode),
            Field(\.end),
            Field(\.batches, as: .rest)
        )
    }

    /// The flag asks the leader to confirm its leadership.
    private static let readCall = NodeCall(
        .readSchemas,
        request: .pair(Position.layout, flag),
        response: Response.layout
    )
    /// The bytes are the batch.
    private static let appendCall = NodeCall(
        .appendSchemas,
        request: .pair(Position.layout, .rest),
        response: Response.layout
    )
    private static let flag = Layout<ByteSlice>.rest.map(
        { $0.array != [0] },
        encoding: { ByteSlice([$0 ? 1 : 0]) }
    )
    private static let timeoutMilliseconds: Int32 = 3_000
    private static let readBytes = 1 << 20

    private let shards: [PartitionShard]
    private let localNode: LocalNode
    private let isContended = Atomic(false)

    init(shards: [PartitionShard], in localNode: LocalNode) {
        self.shards = shards
        self.localNode = localNode
    }

    /// With `confirms`, the end is at least that of every append acknowledged before.
    func read(from position: Position, confirms: Bool) async -> Response {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .staleSchemasServed, confirms {
            return Response(status: .done, end: position.offset)
        }
        #endif
        guard let leader else { return Self.noLeader }
        guard leader != localNode.leaders.nodeID else {
            return await Self.read(from: position, confirms: confirms, on: shard(of: position))
        }
        return await send(Self.readCall, (position, confirms), to: leader)
    }

    /// Appends only if the log ends at `position`, so that a decision holds for the state it was made on.
    func append(_ batch: RecordBatch, at position: Position) async -> Response {
        guard let leader else { return Self.noLeader }
        guard leader != localNode.leaders.nodeID else {
            return await appendHere(batch.bytes, at: position)
        }
        return await send(Self.appendCall, (position, batch.bytes), to: leader)
    }

    private var leader: NodeID? {
        let image = localNode.published.current
        return image.topic(SchemasTopic.name)?.partitions.first.flatMap {
            localNode.leaders.leader(of: $0, in: image)
        }
    }

    private func shard(of position: Position) -> PartitionShard {
        shards[Placement.loop(of: position.groupID, of: shards.count)]
    }

    private func send<Request>(
        _ call: NodeCall<Request, Response>,
        _ request: Request,
        to leader: NodeID
    ) async -> Response {
        let timeout = Nanoseconds.milliseconds(Int64(Self.timeoutMilliseconds) + 500)
        let response = try? await localNode.calls()?.send(
            call,
            request,
            to: leader,
            within: timeout
        )
        return response ?? Response(status: .unknown, error: .leaderNotAvailable)
    }

    package var routes: [any NodeCallRoute] {
        [
            Self.readCall.route { request, _ in
                let (position, confirms) = request
                return await Self.read(
                    from: position,
                    confirms: confirms,
                    on: self.shard(of: position)
                )
            },
            Self.appendCall.route { request, _ in await self.appendHere(request.1, at: request.0) },
        ]
    }

    private func appendHere(_ bytes: ByteSlice, at position: Position) async -> Response {
        guard let batch = try? RecordBatch.validated(bytes.copied()) else {
            return Response(status: .refused, error: .invalidRecord)
        }
        let response = await Self.append(batch, at: position, on: shard(of: position))
        let wasContended = isContended.exchange(response.status == .mismatch, ordering: .relaxed)
        return wasContended && response.status == .done
            ? .init(status: .doneBeforeOthers) : response
    }

    private static let noLeader = Response(status: .refused, error: .leaderNotAvailable)
    private static let notLeader = Response(status: .refused, error: .notLeaderOrFollower)

    private static func led(_ groupID: UInt64, on shard: isolated PartitionShard) -> Partition? {
        guard let partition = shard.partition(ofGroup: groupID), partition.leaderEpoch != nil,
            partition.configuration.holdsSchemas, !partition.isKept
        else { return nil }
        return partition
    }

    private static func read(
        from position: Position,
        confirms: Bool,
        on shard: isolated PartitionShard
    ) async -> Response {
        guard let partition = led(position.groupID, on: shard) else { return notLeader }
        #if CHRONIK_PLANT
        let confirms = confirms && PlantedMistake.inForce != .schemasReadUnconfirmed
        #endif
        if confirms, !(await partition.confirmsLead()) { return notLeader }
        var item = ReadItem(
            groupID: position.groupID,
            offset: max(position.offset, partition.log.logStartOffset),
            maxBytes: readBytes,
            mode: .inOrder(ResponseSpace(bytes: readBytes)),
            lastFetchedEpoch: position.epoch
        )
        item.copies = true
        var outcomes: [ReadOutcome] = []
        await shard.read([item], into: &outcomes)
        let outcome = outcomes[0]
        if outcome.diverging != nil || outcome.error == .offsetOutOfRange {
            return Response(status: .mismatch)
        }
        guard outcome.error == .none else {
            return Response(status: .refused, error: outcome.error)
        }
        if outcome.records.isEmpty, outcome.logStartOffset < outcome.highWatermark,
            position.offset < outcome.highWatermark
        {
            // The records are being downloaded from the bucket.
            return Response(status: .refused, error: .offsetNotAvailable)
        }
        guard let batches = outcome.records.joined() else {
            preconditionFailure("a read that copies has returned a region of a file")
        }
        return Response(status: .done, end: outcome.highWatermark, batches: batches)
    }

    private static func append(
        _ batch: RecordBatch,
        at position: Position,
        on shard: isolated PartitionShard
    ) async -> Response {
        guard let partition = led(position.groupID, on: shard) else { return notLeader }
        let result = await shard.appendSchemas(
            batch,
            to: partition,
            at: position.offset,
            timeoutMilliseconds: timeoutMilliseconds
        )
        guard let result else {
            CoverageMark.schemasAppendOutdated.hit()
            return Response(status: .mismatch)
        }
        (result.error == .none ? CoverageMark.schemasAppended : .schemasAppendUncertain).hit()
        return Response(status: result.error == .none ? .done : .unknown, error: result.error)
    }
}
