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
///
///     call      Raft group u64, offset i64, epoch of the batch before it i32, then
///               to read: whether to confirm the leadership u8; to append: the batch
///     response  status u8, error i16, the log's end i64, batches
package final class SchemaLog: NodeCallHandler {
    /// Where a reader stands.
    struct Position: Sendable, Equatable {
        let groupID: UInt64
        var offset: Int64 = 0
        var epoch: Int32 = -1
    }

    struct Response: Sendable {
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
        var end: Int64 = 0
        var batches = ByteSlice()
    }

    package static let operations: [NodeOperation] = [.readSchemas, .appendSchemas]
    private static let timeoutMilliseconds: Int32 = 3_000
    private static let readBytes = 1 << 20

    private let shards: [PartitionShard]
    private let environment: ShardEnvironment
    private let isContended = Atomic(false)

    init(shards: [PartitionShard], in environment: ShardEnvironment) {
        self.shards = shards
        self.environment = environment
    }

    /// With `confirms`, the end is at least that of every append acknowledged before.
    func read(from position: Position, confirms: Bool) async -> Response {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .staleSchemasServed, confirms {
            return Response(status: .done, end: position.offset)
        }
        #endif
        return await call(.readSchemas, at: position, ByteSlice([confirms ? 1 : 0]))
    }

    /// Appends only if the log ends at `position`, so that a decision holds for the state it was made on.
    func append(_ batch: RecordBatch, at position: Position) async -> Response {
        await call(.appendSchemas, at: position, batch.bytes)
    }

    private func call(
        _ operation: NodeOperation,
        at position: Position,
        _ rest: ByteSlice
    ) async -> Response {
        let image = environment.published.current
        guard let partition = image.topic(SchemasTopic.name)?.partitions.first,
            let leader = environment.leaders.leader(of: partition, in: image)
        else { return Response(status: .refused, error: .leaderNotAvailable) }
        guard leader != environment.leaders.nodeID else {
            return await perform(operation, at: position, rest)
        }
        var out = ByteWriter(capacity: 32)
        out.write(position.groupID)
        out.write(position.offset)
        out.write(position.epoch)
        out.write(rest)
        do {
            var reader = ByteReader(
                try await environment.calls()?.call(
                    leader,
                    operation,
                    out.finish(),
                    within: .milliseconds(Int64(Self.timeoutMilliseconds) + 500)
                ) ?? ByteSlice()
            )
            return Response(
                status: Response.Status(rawValue: try reader.read()) ?? .unknown,
                error: ErrorCode(rawValue: try reader.read()) ?? .unknownServerError,
                end: try reader.read(),
                batches: try reader.readSlice(reader.remaining)
            )
        } catch {
            return Response(status: .unknown, error: .leaderNotAvailable)
        }
    }

    package func serve(_ call: NodeCall) async -> ByteSlice? {
        var reader = ByteReader(call.payload)
        guard let groupID = try? reader.read(UInt64.self),
            let offset = try? reader.read(Int64.self),
            let epoch = try? reader.read(Int32.self), offset >= 0
        else { return nil }
        let response = await perform(
            call.operation,
            at: Position(groupID: groupID, offset: offset, epoch: epoch),
            call.payload.dropFirst(reader.position)
        )
        var out = ByteWriter(capacity: 16)
        out.write(response.status.rawValue)
        out.write(response.error.rawValue)
        out.write(response.end)
        out.write(response.batches)
        return out.finishContiguous()
    }

    private func perform(
        _ operation: NodeOperation,
        at position: Position,
        _ rest: ByteSlice
    ) async -> Response {
        let shard = shards[Placement.loop(of: position.groupID, of: shards.count)]
        guard operation == .appendSchemas else {
            return await Self.read(from: position, confirms: rest.array != [0], on: shard)
        }
        guard let batch = try? RecordBatch.validated(rest.copied()) else {
            return Response(status: .refused, error: .invalidRecord)
        }
        let response = await Self.append(batch, at: position, on: shard)
        let wasContended = isContended.exchange(response.status == .mismatch, ordering: .relaxed)
        return wasContended && response.status == .done
            ? .init(status: .doneBeforeOthers) : response
    }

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
            offset: max(position.offset, partition.log.logStartOffset.rawValue),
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
            // They are on their way from the bucket.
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
