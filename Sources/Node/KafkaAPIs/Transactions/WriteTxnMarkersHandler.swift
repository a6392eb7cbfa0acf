import ClusterMetadata
import ControlPlane
import Coordination
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs

/// WriteTxnMarkers: ends a transaction in partitions that this node leads (KIP-664).
///
/// An operator aborts a hanging transaction with it; coordinators use ``MarkerWriter``.
struct WriteTxnMarkersHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...2

    let cache: MetadataCache

    func handle(
        _ request: WriteTxnMarkersRequest,
        _ context: RequestContext
    ) async -> WriteTxnMarkersResponse? {
        let count = request.markers.reduce(0) { count, marker in
            marker.topics.reduce(count) { $0 + $1.partitionIndexes.count }
        }
        var refusal = MetadataChanges.excess(count, of: "partitions")?.code
        if cache.image.featureLevel < .level2 { refusal = .unsupportedForMessageFormat }
        var response = WriteTxnMarkersResponse()
        for marker in request.markers {
            let partitions = marker.partitions
            var errors = partitions.map { _ in refusal ?? .invalidRequest }
            if refusal == nil, marker.producerId >= 0, marker.producerEpoch >= 0 {
                errors = await write(marker, to: partitions)
            }
            response.markers.append(Self.result(of: marker.producerId, partitions, errors))
        }
        return response
    }

    private func write(
        _ asked: WriteTxnMarkersRequest.WritableTxnMarker,
        to partitions: [TopicPartition]
    ) async -> [ErrorCode] {
        let marker = TransactionMarker(
            producer: ProducerIdentity(id: asked.producerId, epoch: asked.producerEpoch),
            outcome: asked.transactionResult ? .commit : .abort,
            coordinatorEpoch: LeaderEpoch(asked.coordinatorEpoch)
        )
        var request = MarkerRequest(
            marker: marker,
            bumpsEpoch: asked.transactionVersion >= 2,
            partitions: []
        )
        var errors = partitions.map { _ in ErrorCode.unknownTopicOrPartition }
        var indexes: [Int] = []
        for (index, id) in partitions.enumerated() {
            guard let group = cache.group(of: id.topic, id.partition) else { continue }
            errors[index] = .notLeaderOrFollower
            guard let epoch = cache.leaders.epoch(of: group.id) else { continue }
            request.partitions.append(
                .init(partition: .init(id, groupID: group.id), leaderEpoch: epoch)
            )
            indexes.append(index)
        }
        let appended = await MarkerAppender(shards: cache.shards).append([request])
        for (index, error) in zip(indexes, appended) { errors[index] = error }
        return errors
    }

    static func result(
        of producerID: Int64,
        _ partitions: [TopicPartition],
        _ errors: [ErrorCode]
    ) -> WriteTxnMarkersResponse.WritableTxnMarkerResult {
        var result = WriteTxnMarkersResponse.WritableTxnMarkerResult()
        result.producerId = producerID
        for (id, error) in zip(partitions, errors) {
            if result.topics.last?.name != id.topic {
                var topic = WriteTxnMarkersResponse.WritableTxnMarkerTopicResult()
                topic.name = id.topic
                result.topics.append(topic)
            }
            var partition = WriteTxnMarkersResponse.WritableTxnMarkerPartitionResult()
            partition.partitionIndex = id.partition
            partition.errorCode = error.rawValue
            result.topics[result.topics.count - 1].partitions.append(partition)
        }
        return result
    }
}

extension WriteTxnMarkersRequest.WritableTxnMarker {
    /// Each partition once.
    var partitions: [TopicPartition] {
        topics.flatMap { topic in
            topic.partitionIndexes.map { TopicPartition(topic: topic.name, partition: $0) }
        }.distinct(by: \.self)
    }
}
