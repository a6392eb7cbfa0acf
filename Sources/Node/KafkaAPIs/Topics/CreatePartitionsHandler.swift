import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs
import Security

/// CreatePartitions: adds partitions to a topic; they cannot be removed.
struct CreatePartitionsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...3

    let cache: MetadataCache
    let metadata: MetadataService
    let maxPartitions: Int
    let quotas: ClientQuotas

    func handle(
        _ request: CreatePartitionsRequest,
        _ context: RequestContext
    ) async -> CreatePartitionsResponse? {
        var quota = MutationQuota(quotas, for: context, strictVersion: 3)
        let (topics, outcomes) = await grow(request, &quota, for: context.identity)
        var response = CreatePartitionsResponse()
        response.throttleTimeMs = quota.reportThrottleTime()
        response.results = zip(topics, outcomes).map { topic, outcome in
            var result = CreatePartitionsResponse.CreatePartitionsTopicResult()
            result.name = topic.name
            result.errorCode = outcome.code.rawValue
            result.errorMessage = outcome.message
            return result
        }
        return response
    }

    /// Returns the distinct topics of the request, and the outcome for each.
    private func grow(
        _ request: CreatePartitionsRequest,
        _ quota: inout MutationQuota,
        for client: ClientIdentity
    ) async -> ([CreatePartitionsRequest.CreatePartitionsTopic], [MetadataResult.Outcome]) {
        let topics = request.topics.distinct(by: \.name)
        if let excess = excess(of: topics) {
            return (topics, MetadataChanges.refusal(excess, count: topics.count))
        }
        let repeated = request.topics.map(\.name).repeated
        var outcomes: [MetadataResult.Outcome] = []
        for topic in topics {
            do throws(MetadataError) {
                guard !repeated.contains(topic.name) else {
                    throw .init(.invalidRequest, "the topic is named twice")
                }
                // A topic that this node does not know yet may exist all the same.
                let present = cache.image.topic(topic.name)?.partitions.count ?? 0
                let count =
                    request.validateOnly ? 0 : min(Int(topic.count), maxPartitions) - present
                try await quota.spend(count) { () async throws(MetadataError) in
                    try await add(topic, validateOnly: request.validateOnly, for: client)
                }
                outcomes.append(.done)
            } catch {
                outcomes.append(error.outcome)
            }
        }
        return (topics, outcomes)
    }

    private func excess(
        of topics: [CreatePartitionsRequest.CreatePartitionsTopic]
    ) -> MetadataError? {
        let image = cache.image
        let added = topics.map { Int($0.count) - (image.topic($0.name)?.partitions.count ?? 0) }
        return MetadataChanges.excess(topics.count, of: "topics")
            ?? MetadataChanges.excess(partitions: added, limit: maxPartitions)
    }

    private func add(
        _ topic: CreatePartitionsRequest.CreatePartitionsTopic,
        validateOnly: Bool,
        for client: ClientIdentity
    ) async throws(MetadataError) {
        let assignments = topic.assignments.map { $0.map { $0.brokerIds.map(NodeID.init(_:)) } }
        let growth = MetadataCommand.PartitionGrowth(
            topic: topic.name,
            count: topic.count,
            assignments: assignments
        )
        try await metadata.write(
            MetadataCommand(.createPartitions([growth], validateOnly: validateOnly)),
            for: client
        ).requireDone()
        guard !validateOnly, let grown = cache.image.topic(topic.name) else { return }
        await cache.waitForLeaders(of: grown)
    }
}
