import Bytes
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// Reads a batch anywhere in a log, mostly from the bucket, and must find it again by its time.
final class TimeSeeker: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private let client: SimulatedClient
    /// Compaction may remove the batch between the two requests.
    private let topicPartitions: [TopicPartition]

    init(in world: ClusterWorld) {
        client = SimulatedClient("time-seeker", in: world)
        topicPartitions = world.topics.filter { $0.compaction == nil }.flatMap(\.topicPartitions)
    }

    func run() async {
        while !client.world.areProducersEnding, !topicPartitions.isEmpty {
            await client.rest(upTo: .milliseconds(300))
            let partition = topicPartitions[client.generator.below(topicPartitions.count)]
            if !(await seek(in: partition)) { client.forgetLeader(of: partition) }
        }
    }

    /// Returns whether the node responded.
    private func seek(in partition: TopicPartition) async -> Bool {
        guard let node = await client.leader(of: partition),
            let batch = await readBatch(of: partition, at: node),
            let found = await lookUp(batch.maxTimestamp, in: partition, at: node),
            // The earliest offset; the batch may have been deleted since it was read.
            let start = await lookUp(-2, in: partition, at: node)
        else { return false }
        let isRight =
            (0...batch.lastOffset.rawValue).contains(found.offset)
            && found.timestamp >= batch.maxTimestamp
        if !isRight, start.offset <= batch.baseOffset.rawValue {
            client.world.report(
                .wrongResponse,
                "\(partition) has time \(batch.maxTimestamp) at \(batch.baseOffset), and node \(node) finds"
                    + " time \(found.timestamp) at \(found.offset)"
            )
        }
        return true
    }

    private func readBatch(of partition: TopicPartition, at node: Int32) async -> RecordBatch? {
        guard let marks = await ReplicaView.watermarks(client, node, partition),
            marks.low < marks.high
        else { return nil }
        let offset = marks.low + Int64(client.generator.below(Int(marks.high - marks.low)))
        let request = PartitionReader.request(partition, offset, waitMilliseconds: 500, maxBytes: 1)
        let response = await client.ask(node, request, version: 11)
        let bytes = response?.responses.first?.partitions.first?.records?.joined() ?? ByteSlice()
        return ReplicaView.split(bytes).map { RecordBatch(committed: $0) }.first {
            !$0.isControl && $0.recordCount > 0
        }
    }

    private func lookUp(
        _ timestamp: Int64,
        in partition: TopicPartition,
        at node: Int32
    ) async -> ListOffsetsResponse.ListOffsetsPartitionResponse? {
        let response = await client.ask(
            node,
            PartitionReader.lookup(timestamp, in: partition),
            version: 5
        )
        return response?.topics.first?.partitions.first { $0.errorCode == 0 }
    }
}
