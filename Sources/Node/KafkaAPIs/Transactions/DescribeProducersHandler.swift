import Bytes
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import LogStorage
import NodeCore
import Partitions
import Platform
import RecordAPIs

/// DescribeProducers: the producers that this node's replica of a partition knows (KIP-664).
///
/// A follower responds too, so that tools can compare replicas.
struct DescribeProducersHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let cache: MetadataCache

    private typealias PartitionResponse = DescribeProducersResponse.PartitionResponse
    private static let bytesPerProducer = 37

    func handle(
        _ request: DescribeProducersRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> DescribeProducersResponse? {
        let image = cache.image
        var response = DescribeProducersResponse()
        var size = ResponseSize(limit: context.limits.maxResponseBytes)
        let wantsTimes = request.unknownTaggedFields.contains { $0.tag == PrivateTag.writeTime }
        var seen: Set<TopicPartition> = []
        for topic in request.topics {
            var entry = DescribeProducersResponse.TopicResponse()
            entry.name = topic.name
            for index in topic.partitionIndexes {
                let id = TopicPartition(topic: topic.name, partition: index)
                guard seen.insert(id).inserted else { continue }
                let partition = await describe(id, in: image, wantsTimes: wantsTimes)
                try size.add(partition.activeProducers.count * Self.bytesPerProducer)
                entry.partitions.append(partition)
            }
            response.topics.append(entry)
        }
        return response
    }

    private func describe(
        _ id: TopicPartition,
        in image: MetadataImage,
        wantsTimes: Bool
    ) async -> PartitionResponse {
        var response = PartitionResponse()
        response.partitionIndex = id.partition
        guard let partition = image.topic(id.topic)?.partitions[checked: id.partition] else {
            response.errorCode = ErrorCode.unknownTopicOrPartition.rawValue
            return response
        }
        let shard = cache.shard(of: partition)
        guard let producers = await shard.producers(of: id, group: partition.groupID) else {
            response.errorCode = ErrorCode.notLeaderOrFollower.rawValue
            return response
        }
        response.activeProducers = producers.sorted { $0.key < $1.key }.map { id, producer in
            var state = DescribeProducersResponse.ProducerState()
            state.producerId = id
            state.producerEpoch = Int32(producer.epoch)
            state.lastSequence = producer.recent.last?.lastSequence ?? -1
            state.lastTimestamp = producer.lastTimestamp
            state.coordinatorEpoch = producer.lastMarker?.coordinatorEpoch.rawValue ?? -1
            state.currentTxnStartOffset = producer.transactionStart?.rawValue ?? -1
            if wantsTimes, producer.transactionStart != nil {
                var time = ByteWriter(capacity: 8)
                time.write(producer.lastActive.rawValue)
                state.unknownTaggedFields = [
                    TaggedField(tag: PrivateTag.writeTime, data: time.finishContiguous())
                ]
            }
            return state
        }
        return response
    }
}
