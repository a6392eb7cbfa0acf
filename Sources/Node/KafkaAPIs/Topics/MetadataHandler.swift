import ClientWorkarounds
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RecordAPIs
import Security

/// Metadata: brokers, topics, partitions and their leaders; creates a requested topic that is
/// missing, where that is allowed.
struct MetadataHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...13

    let cache: MetadataCache
    let metadata: MetadataService
    let creator: TopicCreator
    let quotas: ClientQuotas
    let isolation: NodeIsolation?
    let listing: NodeListing
    let firstElections: FirstElections?
    let autoCreatesTopics: Bool

    private typealias Topic = MetadataResponse.MetadataResponseTopic

    private enum Asked: Hashable {
        case name(String)
        case id(KafkaUUID)

        /// An id wins over a name: Java's admin client sends an empty name beside it.
        init(_ topic: MetadataRequest.MetadataRequestTopic) {
            if topic.topicId == .zero, let name = topic.name {
                self = .name(name)
            } else {
                self = .id(topic.topicId)
            }
        }
    }

    func handle(
        _ request: MetadataRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> MetadataResponse? {
        try isolation?.admitLookup(from: context.client)
        let version = context.apiVersion
        let named = request.topics ?? []
        // Versions 10 and 11 have the field for an id, and Kafka never served it.
        if version < 12 && named.contains(where: { $0.name == nil || $0.topicId != .zero }) {
            return Self.refusal(of: named)
        }
        let asked = named.map(Asked.init).distinct { $0 }
        let mayCreate =
            request.allowAutoTopicCreation
            && cache.image.entityConfigs.flag(of: .autoCreateTopics, on: cache.nodeID)
                ?? autoCreatesTopics
        let access = context.access
        let creationErrors = mayCreate ? await createMissing(asked, context) : [:]
        let asksForAll = request.topics == nil || (version == 0 && named.isEmpty)
        var response = MetadataResponse()
        let leader = await metadata.leader
        // Another loop may add a partition at any time, so the image is taken before it is checked.
        var addresses = ClientAddresses(for: context.client, in: cache)
        let hasWaited = await firstElections?.wait(
            for: asksForAll ? addresses.image.allTopics : existing(asked, in: addresses.image),
            in: addresses.image,
            on: context.client.loop
        )
        if hasWaited == true { addresses = ClientAddresses(for: context.client, in: cache) }
        let running = cache.brokersForClients(isolation)
        response.brokers = listing.brokers(besides: running, for: request, of: context.client)
            .compactMap { Self.node($0, at: addresses) }
        response.controllerId =
            cache.controller(
                among: running.map(\.id).filter { addresses.address(of: $0) != nil },
                leader: listing.controller(leader, for: context.client),
                isolation
            ).rawValue
        response.clusterId = cache.clusterID
        let image = addresses.image
        if asksForAll {
            response.topics = image.sortedTopics
                .filter { access.allows(.describe, on: .topic($0.name)) }
                .map { describe($0, at: addresses, version) }
        } else {
            // A topic may be named both ways.
            let resolved = asked.map { item -> Asked in
                guard case .id(let id) = item, let name = image.topics.names[id],
                    access.allows(.describe, on: .topic(name))
                else { return item }
                return .name(name)
            }
            response.topics = resolved.distinct { $0 }.map {
                Self.denial(of: $0, at: addresses, access)
                    ?? describe($0, at: addresses, version, creationErrors)
            }
        }
        if request.includeClusterAuthorizedOperations {
            response.clusterAuthorizedOperations = access.authorizedOperationsOnCluster
        }
        if request.includeTopicAuthorizedOperations {
            let denied = ErrorCode.topicAuthorizationFailed.rawValue
            for (index, topic) in response.topics.enumerated() where topic.errorCode != denied {
                guard let name = topic.name else { continue }
                response.topics[index].topicAuthorizedOperations =
                    access.authorizedOperations(onTopic: name)
            }
        }
        return response
    }

    private func existing(_ asked: [Asked], in image: MetadataImage) -> [MetadataImage.Topic] {
        asked.compactMap {
            switch $0 {
            case .name(let name): image.topic(name)
            case .id(let id): image.topic(id)
            }
        }
    }

    private static func refusal(
        of topics: [MetadataRequest.MetadataRequestTopic]
    ) -> MetadataResponse {
        var response = MetadataResponse()
        response.topics = topics.map { asked in
            var topic = Topic()
            topic.name = asked.name ?? ""
            topic.topicId = asked.topicId
            topic.errorCode = ErrorCode.invalidRequest.rawValue
            return topic
        }
        return response
    }

    /// The entry of a topic that the client may not describe; it repeats only what was asked.
    private static func denial(
        of asked: Asked,
        at addresses: ClientAddresses,
        _ access: Access
    ) -> Topic? {
        var refused = Topic()
        let name: String?
        switch asked {
        case .name(let given): (name, refused.name) = (given, given)
        case .id(let id):
            (name, refused.name, refused.topicId) = (addresses.image.topics.names[id], nil, id)
        }
        guard let name, let denial = access.denial(of: .describe, on: .topic(name)) else {
            return nil
        }
        refused.errorCode = denial.code
        return refused
    }

    /// Creates missing topics, and returns the error of each that could not be created.
    ///
    /// Those beyond the limit or the quota stay unknown, which makes a client ask for them again.
    private func createMissing(
        _ asked: [Asked],
        _ context: RequestContext
    ) async -> [String: ErrorCode] {
        let access = context.access
        var errors: [String: ErrorCode] = [:]
        var attempts = 0
        var quota = MutationQuota(quotas, for: context, strictVersion: 0)
        for case .name(let name) in asked where cache.image.topic(name) == nil {
            guard access.allows(.describe, on: .topic(name)) else { continue }
            if let denial = access.denial(ofCreating: name) {
                errors[name] = denial.error
                continue
            }
            guard PartitionDescription.error(ofMissingTopic: name) == .unknownTopicOrPartition
            else { continue }
            guard attempts < MetadataChanges.maxItems else { break }
            attempts += 1
            do {
                try await quota.spend(creator.defaultPartitions) {
                    () async throws(MetadataError) in
                    try await creator.createOnDemand(name, for: context.identity)
                }
                access.audit(.init("topic:\(name)", "create on first use", code: 0))
            } catch {
                if error.code == .throttlingQuotaExceeded { continue }
                access.audit(
                    .init("topic:\(name)", "create on first use", code: error.code.rawValue)
                )
                // Another request may have been first: then the topic is there.
                if error.code != .topicAlreadyExists { errors[name] = error.code }
            }
        }
        return errors
    }

    private static func node(
        _ known: MetadataImage.Broker,
        at addresses: ClientAddresses
    ) -> MetadataResponse.MetadataResponseBroker? {
        guard let address = addresses.address(of: known.id) else { return nil }
        var node = MetadataResponse.MetadataResponseBroker()
        node.nodeId = known.id.rawValue
        node.host = address.host
        node.port = Int32(address.port)
        node.rack = known.rack
        return node
    }

    /// `asked` is an id only where no topic has that id.
    private func describe(
        _ asked: Asked,
        at addresses: ClientAddresses,
        _ version: Int16,
        _ creationErrors: [String: ErrorCode]
    ) -> Topic {
        var missing = Topic()
        switch asked {
        case .id(let id):
            missing.name = nil
            missing.topicId = id
            missing.errorCode = ErrorCode.unknownTopicId.rawValue
        case .name(let name):
            if let topic = addresses.image.topic(name) {
                return describe(topic, at: addresses, version)
            }
            missing.name = name
            missing.isInternal = InternalTopic(rawValue: name) != nil
            missing.errorCode =
                (creationErrors[name] ?? PartitionDescription.error(ofMissingTopic: name)).rawValue
        }
        return missing
    }

    private func describe(
        _ topic: MetadataImage.Topic,
        at addresses: ClientAddresses,
        _ version: Int16
    ) -> Topic {
        var response = Topic()
        response.name = topic.name
        response.topicId = topic.id
        response.isInternal = topic.isInternal
        response.partitions = topic.partitions.map { partition in
            let described = PartitionDescription(partition, at: addresses, in: cache)
            var entry = MetadataResponse.MetadataResponsePartition()
            entry.partitionIndex = partition.index
            entry.leaderId = described.leader.rawValue
            entry.leaderEpoch = described.leaderEpoch.rawValue
            entry.replicaNodes = described.replicas.map(\.rawValue)
            entry.isrNodes = described.inSync.map(\.rawValue)
            entry.offlineReplicas = described.offline.map(\.rawValue)
            if version == 0 && !described.offline.isEmpty {
                // Clients of version 0 expect every replica among the response's brokers.
                entry.replicaNodes.removeAll { described.offline.contains(NodeID($0)) }
                entry.isrNodes.removeAll { described.offline.contains(NodeID($0)) }
                entry.errorCode = ErrorCode.replicaNotAvailable.rawValue
            }
            if described.leader < 0 { entry.errorCode = ErrorCode.leaderNotAvailable.rawValue }
            if described.isLeaderUnreachable && version >= 6 {
                entry.errorCode = ErrorCode.listenerNotFound.rawValue
            }
            return entry
        }
        return response
    }
}
