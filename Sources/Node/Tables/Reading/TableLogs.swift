import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import LogStorage
import NodeClient
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// Reads partitions for tables as a `read_committed` consumer would, without ACLs and quotas.
///
/// Use it on the first event loop.
final class TableLogs: LongCallHandler {
    static let readBytes = 1 << 20
    private static let timeout = Nanoseconds.seconds(10)
    private static let response = [LogReading?].layout

    private let cluster: ClusterState
    private let calls: LongCalls

    init(_ cluster: ClusterState, calls: LongCalls) {
        (self.cluster, self.calls) = (cluster, calls)
        calls.register(self, for: .tableRead)
    }

    var isCancellableAfterResponse: Bool { false }

    func leader(of groupID: UInt64, in image: MetadataImage) -> NodeID? {
        image.partition(ofGroup: groupID).flatMap {
            cluster.localNode.leaders.leader(of: $0, in: image)
        }
    }

    /// The offsets that the leaders have now, without batches; `nil` where none responds.
    func probe(_ cursors: [LogCursor]) async -> [LogReading?] {
        let image = cluster.image
        let shares = Dictionary(grouping: cursors.indices) {
            leader(of: cursors[$0].groupID, in: image)
        }
        .compactMap { node, indices in node.map { ($0, indices) } }.sorted { $0.0 < $1.0 }
        let responses = await cluster.loop.mapInTasks(shares) { node, indices in
            await self.read(LogRequest(cursors: indices.map { cursors[$0] }, maxBytes: 0), at: node)
        }
        var readings = [LogReading?](repeating: nil, count: cursors.count)
        for (share, response) in zip(shares, responses) {
            for (index, reading) in zip(share.1, response) { readings[index] = reading }
        }
        return readings
    }

    /// One reading per cursor, up to the one that has used up the bytes; none if the node fails.
    func read(_ request: LogRequest, at node: NodeID) async -> [LogReading?] {
        guard node != cluster.nodeID else { return await serve(request) }
        let payload = ByteRope(request.encoded())
        let result = try? await calls.call(
            .tableRead,
            payload,
            at: node,
            within: Self.timeout,
            Cancellation()
        )
        return result.flatMap { try? Self.response.decode($0.response) } ?? []
    }

    /// Batches from this node's replica, which may be a follower; `nil` if it has none there.
    func readLocal(_ cursor: LogCursor) async -> LogReading? {
        let reading = await Self.read(
            cursor,
            Self.readBytes,
            mayFollow: true,
            on: shard(of: cursor)
        )
        return reading?.batches.isEmpty == false ? reading : nil
    }

    func respond(to payload: ByteSlice, _ cancellation: Cancellation) async -> ByteRope {
        guard let request = try? LogRequest(decoding: payload) else { return ByteRope() }
        return ByteRope(Self.response.encode(await serve(request)))
    }

    private func serve(_ request: LogRequest) async -> [LogReading?] {
        var (readings, left) = ([LogReading?](), min(Int(request.maxBytes), Self.readBytes))
        for cursor in request.cursors where left > 0 || request.maxBytes <= 0 {
            let reading = await Self.read(
                cursor,
                max(0, left),
                mayFollow: false,
                on: shard(of: cursor)
            )
            left -= reading?.batches.count ?? 0
            readings.append(reading)
        }
        return readings
    }

    private func shard(of cursor: LogCursor) -> PartitionShard {
        cluster.shards[Placement.loop(of: cursor.groupID, of: cluster.shards.count)]
    }

    private static func read(
        _ cursor: LogCursor,
        _ maxBytes: Int,
        mayFollow: Bool,
        on shard: isolated PartitionShard
    ) async -> LogReading? {
        guard let partition = shard.partition(ofGroup: cursor.groupID) else { return nil }
        var item = ReadItem(
            groupID: cursor.groupID,
            offset: cursor.offset,
            maxBytes: maxBytes,
            mode: .inOrder(ResponseSpace(bytes: maxBytes, mustReturnOne: maxBytes > 0)),
            lastFetchedEpoch: cursor.epoch,
            mayFollow: mayFollow,
            isReadCommitted: true,
            waits: true
        )
        item.copies = true
        var outcomes: [ReadOutcome] = []
        await shard.read([item], into: &outcomes)
        if let download = outcomes[0].download {
            let signal = Signal()
            _ = download.notify { signal.fire() }
            await signal.wait()
            await shard.read([item], into: &outcomes)
        } else if outcomes[0].diverging != nil {
            // A follower or a deposed leader lacks the newest records, which looks like a divergence.
            guard !mayFollow, await partition.confirmsLead() else { return nil }
            await shard.read([item], into: &outcomes)
        }
        let outcome = outcomes[0]
        guard outcome.error == .none || outcome.error == .offsetOutOfRange else { return nil }
        // Only a leader that has confirmed its lead calls an offset beyond its start out of range.
        let isBeyond = outcome.error == .offsetOutOfRange && cursor.offset >= outcome.logStartOffset
        return LogReading(
            start: outcome.logStartOffset,
            end: outcome.lastStableOffset,
            compactedEnd: CompactionState(partition.log.sections).upTo,
            divergence: outcome.diverging?.endOffset
                ?? (isBeyond ? outcome.highWatermark : divergence(of: cursor, in: partition)),
            aborted: outcome.aborted.map {
                .init(producerID: $0.producerID, firstOffset: $0.firstOffset)
            },
            batches: outcome.records.joined() ?? ByteSlice()
        )
    }

    /// Where the log diverges before a cursor that its start has passed; a read does not check that.
    private static func divergence(of cursor: LogCursor, in partition: Partition) -> Offset? {
        let log = partition.log
        guard cursor.offset < log.visibleStartOffset else { return nil }
        let known = log.epochs.endOffset(
            of: cursor.epoch,
            current: partition.leaderEpoch ?? .none,
            logEnd: log.logEndOffset
        )
        return known.epoch != .none && known.end < cursor.offset ? known.end : nil
    }
}

extension MetadataImage.Topic {
    /// One cursor per partition, at the table's positions.
    func cursors(at progress: TableProgress) -> [LogCursor] {
        partitions.map {
            let position = progress[$0.index]
            return LogCursor(groupID: $0.groupID, offset: position.next, epoch: position.epoch)
        }
    }
}
