import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs
import Security
import ServerDefaults

/// DeleteTopics: by name, and from version 6 by id.
struct DeleteTopicsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...6

    let cache: MetadataCache
    let metadata: MetadataService
    let protection: ProtectionOptions
    let quotas: ClientQuotas

    /// A topic as the request names it: by one of the two, or it is invalid.
    private struct Asked: Hashable {
        let name: String?
        let id: KafkaUUID

        var isValid: Bool { (name == nil) != (id == .zero) }

        func topic(in image: MetadataImage) -> MetadataImage.Topic? {
            guard isValid else { return nil }
            guard let name else { return image.topic(id) }
            return image.topic(name)
        }

        var unknown: MetadataError {
            .init(
                name == nil ? .unknownTopicId : .unknownTopicOrPartition,
                "there is no such topic"
            )
        }
    }

    func handle(
        _ request: DeleteTopicsRequest,
        _ context: RequestContext
    ) async -> DeleteTopicsResponse? {
        let named =
            request.topics.map { Asked(name: $0.name, id: $0.topicId) }
            + request.topicNames.map { Asked(name: $0, id: .zero) }
        let distinct = named.distinct { $0 }
        var response = DeleteTopicsResponse()
        if let excess = MetadataChanges.excess(distinct.count, of: "topics") {
            response.responses = zip(
                distinct,
                MetadataChanges.refusal(excess, count: distinct.count)
            )
            .map { Self.result($0.name, $0.id, $1) }
            return response
        }
        let (image, lookupError) = await imageToLook(
            for: distinct.filter { Self.mayLookUp($0, context.access) }
        )
        let repeated = named.repeated
        // A topic named by its name and by its id is named twice as well.
        let repeatedIDs = distinct.compactMap { $0.topic(in: image)?.id }.repeated
        var quota = MutationQuota(quotas, for: context, strictVersion: 5)
        for asked in distinct {
            let topic = repeated.contains(asked) ? nil : asked.topic(in: image)
            if asked.isValid, !repeated.contains(asked),
                let refused = Self.refusal(of: asked, topic, context.access)
            {
                response.responses.append(refused)
                continue
            }
            var outcome = MetadataResult.Outcome.done
            do throws(MetadataError) {
                guard asked.isValid else {
                    throw .init(.invalidRequest, "give either the topic's name or its id")
                }
                guard !repeated.contains(asked), !repeatedIDs.contains(topic?.id ?? .zero) else {
                    throw .init(.invalidRequest, "the topic is named twice")
                }
                guard let topic else { throw lookupError ?? asked.unknown }
                try checkMayDelete(topic)
                try await quota.spend(topic.partitions.count) { () async throws(MetadataError) in
                    try await metadata.write(
                        MetadataCommand(.deleteTopics([topic.id])),
                        for: context.identity
                    )
                    .requireDone()
                }
            } catch {
                outcome = (error.code == .unknownTopicId ? asked.unknown : error).outcome
                // As in Kafka: older clients do not know that error.
                if error.code == .topicDeletionDisabled, context.apiVersion < 3 {
                    outcome.code = .invalidRequest
                }
            }
            response.responses.append(
                Self.result(topic?.name ?? asked.name, topic?.id ?? asked.id, outcome)
            )
        }
        response.throttleTimeMs = quota.reportThrottleTime()
        return response
    }

    /// By this node's settings; the metadata's leader checks the cluster's policy.
    private func checkMayDelete(_ topic: MetadataImage.Topic) throws(MetadataError) {
        guard protection.allowsTopicDeletion else { throw .topicDeletionDisabled }
        // A mirror that has failed is deleted, so that it is copied anew.
        if topic.holdsSchemas, metadata.image.links.mirror(of: topic.id)?.isReadOnly != true {
            throw .init(.policyViolation, SchemasTopic.refusal)
        }
        guard topic.isInternal, !protection.allowsInternalTopicDeletion else { return }
        throw .init(
            .policyViolation,
            "'\(topic.name)' holds the state of all groups or transactions; to give that up, set"
                + " unsafe.delete.internal.topics"
        )
    }

    /// The time that a lookup takes would reveal whether a forbidden name exists.
    private static func mayLookUp(_ asked: Asked, _ access: Access) -> Bool {
        guard let name = asked.name else { return true }
        return access.allows(.delete, on: .cluster) || access.allows(.describe, on: .topic(name))
    }

    /// Only a client that may describe a topic learns whether it exists, or the name of its id.
    private static func refusal(
        of asked: Asked,
        _ topic: MetadataImage.Topic?,
        _ access: Access
    ) -> DeleteTopicsResponse.DeletableTopicResult? {
        guard !access.allows(.delete, on: .cluster), let name = topic?.name ?? asked.name else {
            return nil
        }
        let isVisible = access.allows(.describe, on: .topic(name))
        if isVisible && topic == nil { return nil }
        var denial = access.denial(of: .delete, on: .topic(name))
        if denial == nil, asked.name != nil {
            denial = access.denial(of: .describe, on: .topic(name))
        }
        return denial.map {
            result(isVisible ? name : asked.name, asked.id, .init($0.error, $0.message))
        }
    }

    /// The image to look topics up in, and why it may lack one that exists.
    ///
    /// A topic that was just created through another node may not be in this node's image yet.
    private func imageToLook(for topics: [Asked]) async -> (MetadataImage, MetadataError?) {
        let image = cache.image
        guard topics.contains(where: { $0.isValid && $0.topic(in: image) == nil }) else {
            return (image, nil)
        }
        do {
            return (try await metadata.linearizableImage(), nil)
        } catch {
            return (image, error)
        }
    }

    private static func result(
        _ name: String?,
        _ id: KafkaUUID,
        _ outcome: MetadataResult.Outcome
    ) -> DeleteTopicsResponse.DeletableTopicResult {
        var result = DeleteTopicsResponse.DeletableTopicResult()
        result.name = name
        result.topicId = id
        result.errorCode = outcome.code.rawValue
        result.errorMessage = outcome.message
        return result
    }
}
