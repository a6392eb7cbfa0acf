import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RecordAPIs
import Security
import ShareDelivery

/// Describe on each group, and on each topic.
extension DescribeShareGroupOffsetsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        .checkedByHandler
    }
}

/// DescribeShareGroupOffsets: the coordinator knows a group's partitions, and their leaders the offsets.
///
/// As in OffsetFetch, a group, topic or partition without state has the offset -1 and no error.
struct DescribeShareGroupOffsetsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1
    /// The size limit for the delivery states in one response, which the last state may exceed.
    private static let maxProgressBytes = 2 << 20
    let cache: MetadataCache
    let groups: GroupService
    let shareState: ShareStateClient

    private typealias Asked = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup
    private typealias Group = DescribeShareGroupOffsetsResponse
        .DescribeShareGroupOffsetsResponseGroup
    private typealias Topic = DescribeShareGroupOffsetsResponse
        .DescribeShareGroupOffsetsResponseTopic
    private typealias Partition = DescribeShareGroupOffsetsResponse
        .DescribeShareGroupOffsetsResponsePartition

    func handle(
        _ request: DescribeShareGroupOffsetsRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> DescribeShareGroupOffsetsResponse? {
        var response = DescribeShareGroupOffsetsResponse()
        var size = ResponseSize(limit: context.limits.maxResponseBytes)
        var progressBytes = Self.maxProgressBytes
        for asked in request.groups.distinct(by: \.groupId) {
            let group = await describe(asked, context, progressBytes: &progressBytes)
            for topic in group.topics {
                try size.add(topic.topicName.utf8.count + 20 * topic.partitions.count)
            }
            response.groups.append(group)
        }
        return response
    }

    private func describe(
        _ asked: Asked,
        _ context: RequestContext,
        progressBytes: inout Int
    ) async -> Group {
        let id = asked.groupId
        var group = Group()
        group.groupId = id
        if let denial = context.access.denial(of: .describe, on: .group(id)) {
            (group.errorCode, group.errorMessage) = (denial.code, denial.message)
            return group
        }
        guard
            let started = await groups.read(key: id, { $0.shares.startedPartitions(of: id) ?? [:] })
        else {
            group.errorCode = await groups.refusal(key: id).rawValue
            return group
        }
        group.topics = topics(of: asked, started: started, context.access)
        var indices: [(topic: Int, partition: Int)] = []
        var partitions: [SharePartitionID] = []
        for (number, topic) in group.topics.enumerated() {
            let known = Set(started[topic.topicId] ?? [])
            for (index, partition) in topic.partitions.enumerated()
            where known.contains(partition.partitionIndex) {
                indices.append((number, index))
                partitions.append(
                    SharePartitionID(topicID: topic.topicId, partition: partition.partitionIndex)
                )
            }
        }
        let summaries = await shareState.describe(group: id, partitions, on: context.client.loop)
        // Kafka has no start offset in a partition that never had a record. Our own clients of
        // every release get the 0: a standby without it would skip the first jobs after a failover.
        let hidesEmptyStart = !context.clientID.hasPrefix("chronik")
        let countsLocks = asked.unknownTaggedFields.contains { $0.tag == PrivateTag.lockedJobs }
        for (index, summary) in zip(indices, summaries) {
            var partition = group.topics[index.topic].partitions[index.partition]
            partition.errorCode = summary.error.rawValue
            if summary.error == .none {
                let isEmpty = summary.startOffset == 0 && summary.lag == 0
                partition.startOffset =
                    (isEmpty && hidesEmptyStart ? -1 : summary.startOffset).rawValue
                partition.lag = summary.lag
                partition.leaderEpoch = summary.leaderEpoch.rawValue
                if countsLocks {
                    partition.unknownTaggedFields = [
                        .init(tag: PrivateTag.lockedJobs, data: summary.inFlight.encoded())
                    ]
                }
            }
            group.topics[index.topic].partitions[index.partition] = partition
        }
        guard asked.unknownTaggedFields.contains(where: { $0.tag == PrivateTag.shareProgress }),
            cache.image.featureLevel >= .level4
        else { return group }
        let states = await shareState.readWhole(group: id, partitions, on: context.client.loop)
        for (index, state) in zip(indices, states) {
            var partition = group.topics[index.topic].partitions[index.partition]
            if state.error != .none { partition.errorCode = state.error.rawValue }
            if let progress = state.progress {
                let data = progressBytes > 0 ? progress : ByteSlice()
                progressBytes -= data.count
                partition.unknownTaggedFields = [.init(tag: PrivateTag.shareProgress, data: data)]
            }
            group.topics[index.topic].partitions[index.partition] = partition
        }
        return group
    }

    /// The response's topics, without offsets; one that the client may not describe has no id.
    private func topics(of asked: Asked, started: PartitionSet, _ access: Access) -> [Topic] {
        let image = cache.image
        let named =
            asked.topics?.distinct(by: \.topicName).map {
                (name: $0.topicName, indexes: $0.partitions)
            }
            ?? started.compactMap { id, indexes in
                image.topic(id).map { (name: $0.name, indexes: indexes) }
            }
            .filter { access.allows(.describe, on: .topic($0.name)) }
            .sorted { $0.name < $1.name }
        return named.map { name, indexes in
            let denial = access.denial(of: .describe, on: .topic(name))
            var topic = Topic()
            topic.topicName = name
            if denial == nil { topic.topicId = image.topic(name)?.id ?? .zero }
            topic.partitions = indexes.distinct(by: \.self).map { index in
                var partition = Partition()
                (partition.partitionIndex, partition.errorCode) = (index, denial?.code ?? 0)
                (partition.startOffset, partition.leaderEpoch) = (-1, -1)
                return partition
            }
            return topic
        }
    }
}
