import Balancing
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs
import ReplicaPlanning
import Security

/// AlterPartitionReassignments: reassigns partitions' replicas, or cancels a reassignment
/// (KIP-455).
///
/// It responds once the metadata has the change; ListPartitionReassignments shows when the replicas
/// have followed. It refuses all new targets if their replicas do not fit a disk.
struct AlterPartitionReassignmentsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1

    let cache: MetadataCache
    let metadata: MetadataService
    let balancer: BalancerService

    func handle(
        _ request: AlterPartitionReassignmentsRequest,
        _ context: RequestContext
    ) async -> AlterPartitionReassignmentsResponse? {
        let asked = request.topics.flatMap { topic in
            topic.partitions.map {
                MetadataCommand.PartitionReassignment(
                    topic: topic.name,
                    partition: $0.partitionIndex,
                    replicas: $0.replicas?.map(NodeID.init(_:))
                )
            }
        }
        var response = AlterPartitionReassignmentsResponse()
        response.errorMessage = nil
        response.allowReplicationFactorChange = request.allowReplicationFactorChange
        let outcomes: [MetadataResult.Outcome]
        do throws(MetadataError) {
            if let excess = MetadataChanges.excess(asked.count, of: "partitions") { throw excess }
            if request.allowReplicationFactorChange {
                outcomes = try await reassign(asked, for: context)
            } else {
                outcomes = try await reassignKeepingReplicationFactors(asked, for: context)
            }
        } catch {
            response.errorCode = error.code.rawValue
            response.errorMessage = error.message
            outcomes = MetadataChanges.refusal(error, count: asked.count)
        }
        precondition(
            outcomes.count == asked.count,
            "\(outcomes.count) outcomes for \(asked.count) partitions"
        )
        var rest = outcomes[...]
        response.responses = request.topics.map { topic in
            var reply = AlterPartitionReassignmentsResponse.ReassignableTopicResponse()
            reply.name = topic.name
            reply.partitions = topic.partitions.map {
                let outcome = rest.removeFirst()
                var result = AlterPartitionReassignmentsResponse.ReassignablePartitionResponse()
                result.partitionIndex = $0.partitionIndex
                result.errorCode = outcome.code.rawValue
                result.errorMessage = outcome.message
                return result
            }
            return reply
        }
        return response
    }

    /// Checks against current metadata, then reassigns the partitions that passed.
    ///
    /// The check is not part of the command, so that a metadata leader of any release can decide
    /// it.
    private func reassignKeepingReplicationFactors(
        _ asked: [MetadataCommand.PartitionReassignment],
        for context: RequestContext
    ) async throws(MetadataError) -> [MetadataResult.Outcome] {
        let image = try await metadata.linearizableImage()
        var refusals: [MetadataResult.Outcome?] = []
        var passed: [MetadataCommand.PartitionReassignment] = []
        for reassignment in asked {
            do {
                try ReplicationManager.checkKeepsReplicationFactor(
                    reassignment,
                    in: image,
                    nodeID: cache.nodeID
                )
                passed.append(reassignment)
                refusals.append(nil)
            } catch {
                refusals.append(error.outcome)
            }
        }
        var decided = try await reassign(passed, for: context)[...]
        return refusals.compactMap { $0 ?? decided.popFirst() }
    }

    private func reassign(
        _ asked: [MetadataCommand.PartitionReassignment],
        for context: RequestContext
    ) async throws(MetadataError) -> [MetadataResult.Outcome] {
        guard !asked.isEmpty else { return [] }
        let targets = asked.compactMap { one in
            one.replicas.map { (TopicPartition(topic: one.topic, partition: one.partition), $0) }
        }
        if let refusal = await balancer.refusal(of: targets) {
            var cancelled = try await reassign(asked.filter { $0.replicas == nil }, for: context)[
                ...
            ]
            return asked.compactMap {
                $0.replicas == nil
                    ? cancelled.popFirst() : .init(.invalidReplicaAssignment, refusal)
            }
        }
        let isPlanned =
            context.clientID == MovePlanner.clientID && metadata.image.featureLevel >= .level5
        let command = MetadataCommand(isPlanned ? .reassignByPlan(asked) : .reassign(asked))
        let response = try await metadata.write(command, for: context.identity)
        guard case .outcomes(let outcomes) = response, outcomes.count == asked.count else {
            throw response.failure
        }
        return outcomes
    }
}

/// ListPartitionReassignments: the reassignments that are under way.
struct ListPartitionReassignmentsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let metadata: MetadataService

    func handle(
        _ request: ListPartitionReassignmentsRequest,
        _ context: RequestContext
    ) async -> ListPartitionReassignmentsResponse? {
        var response = ListPartitionReassignmentsResponse()
        response.errorMessage = nil
        let image: MetadataImage
        do {
            image = try await metadata.linearizableImage()
        } catch {
            response.errorCode = error.code.rawValue
            response.errorMessage = error.message
            return response
        }
        if let asked = request.topics {
            var seen: Set<TopicPartition> = []
            response.topics = asked.compactMap { wanted in
                guard let topic = image.topic(wanted.name) else { return nil }
                let indexes = wanted.partitionIndexes.filter {
                    seen.insert(TopicPartition(topic: topic.name, partition: $0)).inserted
                }
                return Self.response(topic, indexes.compactMap { topic.partitions[checked: $0] })
            }
        } else {
            response.topics = image.sortedTopics.compactMap {
                Self.response($0, $0.partitions.map { $0 })
            }
        }
        return response
    }

    /// `nil` when none of the partitions moves.
    private static func response(
        _ topic: MetadataImage.Topic,
        _ partitions: [MetadataImage.Partition]
    ) -> ListPartitionReassignmentsResponse.OngoingTopicReassignment? {
        let moving = partitions.filter(\.assignment.isReassigning)
        guard !moving.isEmpty else { return nil }
        var response = ListPartitionReassignmentsResponse.OngoingTopicReassignment()
        response.name = topic.name
        response.partitions = moving.map { partition in
            var result = ListPartitionReassignmentsResponse.OngoingPartitionReassignment()
            result.partitionIndex = partition.index
            result.replicas = partition.assignment.replicas.map(\.rawValue)
            result.addingReplicas = partition.assignment.adding.map(\.rawValue)
            result.removingReplicas = partition.assignment.removing.map(\.rawValue)
            return result
        }
        return response
    }
}
