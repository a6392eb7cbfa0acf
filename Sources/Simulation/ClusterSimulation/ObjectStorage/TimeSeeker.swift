import Bytes
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// Reads a batch anywhere in a log, mostly from the bucket, and must find it again by its time.
final class TimeSeeker: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private let client: KafkaClient
    /// Compaction may remove the batch between the two requests.
    private let places: [TopicPartition]

    init(in world: ClusterWorld) {
        client = KafkaClient("time-seeker", in: world)
        places = world.topics.filter { $0.compaction == nil }.flatMap(\.places)
    }

    func run() async {
        while !client.world.areProducersEnding, !places.isEmpty {
            await client.rest(upTo: .milliseconds(300))
            let place = places[client.generator.below(places.count)]
            if !(await seek(in: place)) { client.forgetLeader(of: place) }
        }
    }

    /// Returns whether the node responded.
    private func seek(in place: TopicPartition) async -> Bool {
        guard let node = await client.leader(of: place),
            let batch = await readBatch(of: place, at: node),
            let found = await lookUp(batch.maxTimestamp, in: place, at: node),
            // The earliest offset; the batch may have been deleted since it was read.
            let start = await lookUp(-2, in: place, at: node)
        else { return false }
        let isRight =
            (0...batch.lastOffset.rawValue).contains(found.offset)
            && found.timestamp >= batch.maxTimestamp
        if !isRight, start.offset <= batch.baseOffset.rawValue {
            client.world.report(
                .wrongResponse,
                "\(place) has time \(batch.maxTimestamp) at \(batch.baseOffset), and node \(node) finds"
                    + " time \(found.timestamp) at \(found.offset)"
            )
        }
        return true
    }

    private func readBatch(of place: TopicPartition, at node: Int32) async -> RecordBatch? {
        guard let marks = await ReplicaView.watermarks(client, node, place), marks.low < marks.high
        else { return nil }
        let offset = marks.low + Int64(client.generator.below(Int(marks.high - marks.low)))
        let request = PartitionReader.request(place, offset, waitMilliseconds: 500, maxBytes: 1)
        let response = await client.ask(node, request, version: 11)
        let bytes = response?.responses.first?.partitions.first?.records?.joined() ?? ByteSlice()
        return ReplicaView.split(bytes).map { RecordBatch(committed: $0) }.first {
            !$0.isControl && $0.recordCount > 0
        }
    }

    private func lookUp(
        _ timestamp: Int64,
        in place: TopicPartition,
        at node: Int32
    ) async -> ListOffsetsResponse.ListOffsetsPartitionResponse? {
        let response = await client.ask(
            node,
            PartitionReader.lookup(timestamp, in: place),
            version: 5
        )
        return response?.topics.first?.partitions.first { $0.errorCode == 0 }
    }
}
