import ClientWorkarounds
import ClusterMetadata
import ControlPlane
import Coordination
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs

/// FindCoordinator: creates `__consumer_offsets` or `__transaction_state` when it is first needed.
struct FindCoordinatorHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...6

    private enum KeyType: Int8 {
        case group, transaction, share
    }

    let cache: MetadataCache
    let groups: GroupService
    let verifier: TransactionVerifier
    let levels: FeatureLevels
    let creator: TopicCreator
    let isolation: NodeIsolation?
    let lookups: CoordinatorLookups

    func handle(
        _ request: FindCoordinatorRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> FindCoordinatorResponse? {
        try isolation?.admitLookup(from: context.client)
        var response = FindCoordinatorResponse()
        let topic = await topic(keyType: request.keyType, version: context.apiVersion)
        let keys = context.apiVersion >= 4 ? request.coordinatorKeys : [request.key]
        if case .success(let topic) = topic, keys.count == 1 {
            try await lookups.hold(context.client, isForGroup: topic == .consumerOffsets) {
                () throws(ConnectionEnd) in
                try isolation?.admitLookup(from: context.client)
                return coordinator(of: keys[0], in: topic)
            }
        }
        let addresses = ClientAddresses(for: context.client, in: cache)
        if context.apiVersion >= 4 {
            response.coordinators = request.coordinatorKeys.distinct(by: \.self).map { key in
                var entry = FindCoordinatorResponse.Coordinator()
                entry.key = key
                switch place(of: key, topic, addresses) {
                case .success(let place):
                    (entry.nodeId, entry.host, entry.port) = (
                        place.id.rawValue, place.host, place.port
                    )
                case .failure(let failure):
                    entry.errorCode = failure.code.rawValue
                    entry.errorMessage = failure.message
                    (entry.nodeId, entry.port) = (-1, -1)
                }
                return entry
            }
            return response
        }
        switch place(of: request.key, topic, addresses) {
        case .success(let place):
            (response.nodeId, response.host, response.port) = (
                place.id.rawValue, place.host, place.port
            )
        case .failure(let failure):
            response.errorCode = failure.code.rawValue
            response.errorMessage = failure.message
            (response.nodeId, response.port) = (-1, -1)
        }
        return response
    }

    private struct Place {
        let id: NodeID
        let host: String
        let port: Int32
    }

    private func place(
        of key: String,
        _ topic: Result<InternalTopic, MetadataError>,
        _ addresses: ClientAddresses
    ) -> Result<Place, MetadataError> {
        let coordinator: NodeID?
        switch topic {
        case .failure(let failure): return .failure(failure)
        case .success(let topic): coordinator = self.coordinator(of: key, in: topic)
        }
        guard let id = coordinator else {
            return .failure(.init(.coordinatorNotAvailable, "the coordinator is being elected"))
        }
        guard let address = addresses.address(of: id) else {
            let reason = addresses.unreachable.contains(id) ? "lacks this listener" : "is not known"
            return .failure(.init(.coordinatorNotAvailable, "the coordinator \(reason)"))
        }
        return .success(Place(id: id, host: address.host, port: Int32(address.port)))
    }

    private func coordinator(of key: String, in topic: InternalTopic) -> NodeID? {
        topic == .transactionState ? verifier.coordinator(of: key) : groups.coordinator(of: key)
    }

    /// The topic whose leaders coordinate keys of this type, once the cluster has it.
    private func topic(
        keyType: Int8,
        version: Int16
    ) async -> Result<InternalTopic, MetadataError> {
        let topic: InternalTopic
        switch KeyType(rawValue: keyType) {
        case .group: topic = .consumerOffsets
        case .transaction:
            topic = .transactionState
            let status = await levels.status(of: .level2)
            if status == .reached { break }
            guard status == .notReached else {
                return .failure(
                    .init(.coordinatorNotAvailable, "the metadata has no leader at the moment")
                )
            }
            // This is the only error that librdkafka does not retry.
            return .failure(
                .init(
                    .clusterAuthorizationFailed,
                    "transactions need level 2 of the feature \(FeatureLevel.featureName); upgrade"
                        + " every node, and raise feature.level.max where it is set"
                )
            )
        case .share where version >= 6:
            return .failure(
                .init(
                    .clusterAuthorizationFailed,
                    "there is no share coordinator; each partition keeps the state of its share groups"
                )
            )
        case .share, nil:
            return .failure(.init(.invalidRequest, "version \(version) has no key type \(keyType)"))
        }
        if cache.image.topic(topic.rawValue) != nil { return .success(topic) }
        do {
            try await creator.createOnDemand(topic.rawValue)
            return .success(topic)
        } catch {
            // Another request was first, and this node's metadata will show the topic soon.
            if error.code == .topicAlreadyExists { return .success(topic) }
            return .failure(.init(.coordinatorNotAvailable, error.message))
        }
    }
}
