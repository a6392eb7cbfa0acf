import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Partitions
import Platform
import RecordAPIs

/// DeleteRecords: moves the start of a partition's log, under one act per topic.
struct DeleteRecordsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2
    let cache: MetadataCache

    func handle(
        _ request: DeleteRecordsRequest,
        _ context: RequestContext
    ) async -> DeleteRecordsResponse? {
        var response = DeleteRecordsResponse()
        let image = cache.image
        var acts: [String: Result<Int64, MetadataError>] = [:]
        for topic in request.topics {
            var reply = DeleteRecordsResponse.DeleteRecordsTopicResult()
            reply.name = topic.name
            for asked in topic.partitions {
                let done = await delete(
                    asked,
                    in: image.topic(topic.name),
                    act: &acts[topic.name],
                    context
                )
                var entry = DeleteRecordsResponse.DeleteRecordsPartitionResult()
                entry.partitionIndex = asked.partitionIndex
                entry.lowWatermark = done.lowWatermark.rawValue
                entry.errorCode = done.error.rawValue
                reply.partitions.append(entry)
            }
            response.topics.append(reply)
        }
        return response
    }

    /// The first partition that has records to delete asks for the topic's `act`.
    private func delete(
        _ asked: DeleteRecordsRequest.DeleteRecordsPartition,
        in topic: MetadataImage.Topic?,
        act known: inout Result<Int64, MetadataError>?,
        _ context: RequestContext
    ) async -> (lowWatermark: Offset, error: ErrorCode) {
        guard let topic else { return (-1, .unknownTopicOrPartition) }
        guard !topic.isInternal, !topic.holdsSchemas else { return (-1, .invalidTopicException) }
        guard let partition = topic.partitions[checked: asked.partitionIndex] else {
            return (-1, .unknownTopicOrPartition)
        }
        let (shard, group) = (cache.shard(of: partition), partition.groupID)
        let id = TopicPartition(topic: topic.name, partition: asked.partitionIndex)
        let end: Offset
        switch await shard.planDeletion(of: id, group: group, before: Offset(asked.offset)) {
        case .refused(let error): return (-1, error)
        case .nothing(let start): return (start, .none)
        case .due(let offsets): end = offsets.upperBound
        }
        let act: Result<Int64, MetadataError>
        if let known { act = known } else { act = await self.act(for: topic, on: shard, context) }
        known = act
        switch act {
        case .success(let act):
            guard
                await shard.localNode.deletionActs.savePositions(
                    in: topic.id,
                    partition: id.partition,
                    below: end,
                    for: shard.hidingAct(of: id, group: group, given: act)
                )
            else { return (-1, .requestTimedOut) }
            return await shard.deleteRecords(of: id, group: group, before: end, act: act)
        case .failure(let failure):
            let isRefusal = [.unknownTopicOrPartition, .topicAuthorizationFailed].contains(
                failure.code
            )
            return (-1, isRefusal ? failure.code : .requestTimedOut)
        }
    }

    private func act(
        for topic: MetadataImage.Topic,
        on shard: PartitionShard,
        _ context: RequestContext
    ) async -> Result<Int64, MetadataError> {
        do {
            let acts = shard.localNode.deletionActs
            return .success(
                try await acts.act(for: topic.id, isMirror: false, client: context.identity)
            )
        } catch {
            // A disk too full for the metadata keeps nothing, and deleting is the way to free it.
            let isFull = await shard.status.isDiskFull
            return isFull && error.code == .kafkaStorageError ? .success(0) : .failure(error)
        }
    }
}
