import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs
import Security

/// DescribeTopicPartitions: topics in the order of their names, a page at a time (KIP-966).
struct DescribeTopicPartitionsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0
    /// Partitions per response, whatever the request allows; Kafka's default.
    static let maxPartitions = 2_000

    let cache: MetadataCache
    let firstElections: FirstElections?

    private typealias Topic = DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic

    func handle(
        _ request: DescribeTopicPartitionsRequest,
        _ context: RequestContext
    ) async -> DescribeTopicPartitionsResponse? {
        let asked = request.topics.map(\.name).distinct { $0 }
        var response = DescribeTopicPartitionsResponse()
        if let cursor = request.cursor,
            cursor.partitionIndex < 0 || !(asked.isEmpty || asked.contains(cursor.topicName))
        {
            response.topics = asked.map { Self.entry($0, .invalidRequest) }
            return response
        }
        var addresses = ClientAddresses(for: context.client, in: cache)
        let known = addresses.image
        let hasWaited = await firstElections?.wait(
            for: asked.isEmpty ? known.allTopics : asked.compactMap { known.topic($0) },
            in: known,
            on: context.client.loop
        )
        if hasWaited == true { addresses = ClientAddresses(for: context.client, in: cache) }
        let image = addresses.image
        let names = asked.isEmpty ? image.sortedTopics.map(\.name) : asked.sorted()
        let start = request.cursor ?? DescribeTopicPartitionsRequest.Cursor()
        let access = context.access
        var refused: [Topic] = []
        let visible = names.filter { name in
            guard name >= start.topicName else { return false }
            if asked.isEmpty { return access.allows(.describe, on: .topic(name)) }
            guard let denial = access.denial(of: .describe, on: .topic(name)) else { return true }
            refused.append(Self.entry(name, denial.error))
            return false
        }
        var left = max(1, min(Self.maxPartitions, Int(request.responsePartitionLimit)))
        for name in visible {
            guard left > 0 else {
                response.nextCursor = Self.cursor(name, 0)
                break
            }
            guard let topic = image.topic(name) else {
                response.topics.append(Self.missing(name))
                continue
            }
            let first = name == start.topicName ? Int(start.partitionIndex) : 0
            let page = (first..<first + left).clamped(to: 0..<topic.partitions.count)
            response.topics.append(describe(topic, page, at: addresses))
            guard page.upperBound == topic.partitions.count else {
                response.nextCursor = Self.cursor(name, page.upperBound)
                break
            }
            left -= page.count
        }
        for (index, topic) in response.topics.enumerated() {
            response.topics[index].topicAuthorizedOperations =
                access.authorizedOperations(onTopic: topic.name ?? "")
        }
        response.topics += refused
        return response
    }

    private static func cursor(
        _ name: String,
        _ partition: Int
    ) -> DescribeTopicPartitionsResponse.Cursor {
        var cursor = DescribeTopicPartitionsResponse.Cursor()
        cursor.topicName = name
        cursor.partitionIndex = Int32(partition)
        return cursor
    }

    private static func entry(_ name: String, _ error: ErrorCode) -> Topic {
        var topic = Topic()
        topic.name = name
        topic.errorCode = error.rawValue
        return topic
    }

    private static func missing(_ name: String) -> Topic {
        var topic = entry(name, PartitionDescription.error(ofMissingTopic: name))
        topic.isInternal = InternalTopic(rawValue: name) != nil
        return topic
    }

    private func describe(
        _ topic: MetadataImage.Topic,
        _ page: Range<Int>,
        at addresses: ClientAddresses
    ) -> Topic {
        var response = Topic()
        response.name = topic.name
        response.topicId = topic.id
        response.isInternal = topic.isInternal
        response.partitions = topic.partitions[page].map { partition in
            let described = PartitionDescription(partition, at: addresses, in: cache)
            var entry = DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponsePartition()
            entry.partitionIndex = partition.index
            entry.leaderId = described.leader.rawValue
            entry.leaderEpoch = described.leaderEpoch.rawValue
            entry.replicaNodes = described.replicas.map(\.rawValue)
            entry.isrNodes = described.inSync.map(\.rawValue)
            entry.offlineReplicas = described.offline.map(\.rawValue)
            // Raft decides who may lead, so no replica is listed as eligible.
            entry.eligibleLeaderReplicas = []
            entry.lastKnownElr = []
            return entry
        }
        return response
    }
}
