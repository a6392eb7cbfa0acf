import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// Reads a node's own replica of a partition, whichever node leads it.
enum ReplicaView {
    /// The log start and the high watermark; `nil` without a response or a replica.
    ///
    /// A trimmed replica responds only from its `own` start on, and reports the cluster's start.
    static func watermarks(
        _ client: SimulatedClient,
        _ node: Int32,
        _ partition: TopicPartition,
        from own: Int64 = 0
    ) async -> (low: Int64, high: Int64)? {
        var request = PartitionReader.request(partition, own, waitMilliseconds: 0, maxBytes: 1)
        request.maxBytes = 1
        guard
            let response = await client.ask(node, request, version: 11, within: .seconds(5)),
            let part = response.responses.first?.partitions.first
        else { return nil }
        switch ErrorCode(rawValue: part.errorCode) {
        case .some(.none), .offsetOutOfRange, .notLeaderOrFollower:
            guard part.highWatermark >= 0, part.logStartOffset >= 0 else { return nil }
            return (max(own, part.logStartOffset), part.highWatermark)
        default: return nil
        }
    }

    /// All batches of the replica.
    static func batches(
        _ client: SimulatedClient,
        _ node: Int32,
        _ partition: TopicPartition,
        from own: Int64 = 0
    ) async -> (low: Int64, high: Int64, batches: [ByteSlice])? {
        guard let marks = await watermarks(client, node, partition, from: own) else { return nil }
        var batches: [ByteSlice] = []
        var position = marks.low
        while position < marks.high {
            // A fetch that waits holds a gap back until its deadline.
            var found = await fetch(client, node, partition, from: position, waitMilliseconds: 0)
            // Without a wait, a fetch from the bucket only begins the download.
            let isLocal = client.world.bucket == nil && client.world.shape.backupStore == nil
            if found?.isEmpty == true, !isLocal {
                found = await fetch(
                    client,
                    node,
                    partition,
                    from: position,
                    waitMilliseconds: 5_000
                )
            }
            guard let fetched = found,
                let next = fetched.last.map({ RecordBatch(committed: $0).nextOffset.rawValue }),
                next > position
            else { return nil }
            batches += fetched
            position = next
        }
        return (marks.low, marks.high, batches)
    }

    private static func fetch(
        _ client: SimulatedClient,
        _ node: Int32,
        _ partition: TopicPartition,
        from offset: Int64,
        waitMilliseconds: Int32
    ) async -> [ByteSlice]? {
        let request = PartitionReader.request(partition, offset, waitMilliseconds: waitMilliseconds)
        guard let response = await client.ask(node, request, version: 11),
            let part = response.responses.first?.partitions.first, part.errorCode == 0
        else { return nil }
        return split(part.records?.joined() ?? ByteSlice())
    }

    /// The whole batches that these bytes begin with.
    static func split(_ bytes: ByteSlice) -> [ByteSlice] {
        var (rest, batches) = (bytes, [ByteSlice]())
        while rest.count >= RecordBatch.headerBytes {
            let length = Int(rest.loadBigEndian(at: 8) as Int32) + RecordBatch.lengthPrefixBytes
            guard length >= RecordBatch.headerBytes, length <= rest.count else { break }
            batches.append(rest.prefix(length))
            rest = rest.dropFirst(length)
        }
        return batches
    }
}
