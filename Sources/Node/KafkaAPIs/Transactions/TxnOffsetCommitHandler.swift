import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaServer
import RecordAPIs

/// TxnOffsetCommit: offsets that count once the producer's transaction commits.
struct TxnOffsetCommitHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5
    let cache: MetadataCache
    let groups: GroupService
    let levels: FeatureLevels

    func handle(
        _ request: TxnOffsetCommitRequest,
        _ context: RequestContext
    ) async -> TxnOffsetCommitResponse? {
        let version = context.apiVersion
        let commit = OffsetCommitRequest(request)
        if let refusal = await refusal(of: request) {
            return .init(OffsetCommitResponse(commit, [:], else: refusal), version: version)
        }
        let kind = CoordinatorWrite.Kind.transactional(
            id: request.transactionalId,
            producer: ProducerIdentity(id: request.producerId, epoch: request.producerEpoch),
            addsPartition: version >= 5
        )
        let response = await OffsetCommitHandler(cache: cache, groups: groups)
            .commit(commit, version: version, as: kind)
        return .init(response, version: version)
    }

    private func refusal(of request: TxnOffsetCommitRequest) async -> ErrorCode? {
        switch await levels.status(of: .level2) {
        case .reached: break
        case .notReached: return .transactionalIdAuthorizationFailed
        case .unknown: return .coordinatorNotAvailable
        }
        if request.groupId.isEmpty { return .invalidGroupId }
        if request.transactionalId.isEmpty { return .invalidRequest }
        if request.producerId < 0 { return .invalidProducerIdMapping }
        return request.producerEpoch < 0 ? .invalidProducerEpoch : nil
    }
}

extension OffsetCommitRequest {
    fileprivate init(_ request: TxnOffsetCommitRequest) {
        self.init()
        groupId = request.groupId
        generationIdOrMemberEpoch = request.generationId
        memberId = request.memberId
        groupInstanceId = request.groupInstanceId
        topics = request.topics.map { source in
            var topic = OffsetCommitRequestTopic()
            topic.name = source.name
            topic.partitions = source.partitions.map { source in
                var partition = OffsetCommitRequestPartition()
                partition.partitionIndex = source.partitionIndex
                partition.committedOffset = source.committedOffset
                partition.committedLeaderEpoch = source.committedLeaderEpoch
                partition.committedMetadata = source.committedMetadata
                return partition
            }
            return topic
        }
    }
}

extension TxnOffsetCommitResponse {
    fileprivate init(_ response: OffsetCommitResponse, version: Int16) {
        self.init()
        topics = response.topics.map { source in
            var topic = TxnOffsetCommitResponseTopic()
            topic.name = source.name
            topic.partitions = source.partitions.map { source in
                var partition = TxnOffsetCommitResponsePartition()
                partition.partitionIndex = source.partitionIndex
                partition.errorCode = Self.code(source.errorCode, version: version)
                return partition
            }
            return topic
        }
    }

    /// Older clients treat the codes that came later as fatal.
    private static func code(_ code: Int16, version: Int16) -> Int16 {
        switch ErrorCode(rawValue: code) {
        case .coordinatorLoadInProgress where version < 2,
            .concurrentTransactions where version < 5:
            ErrorCode.coordinatorNotAvailable.rawValue
        case .transactionAbortable where version < 4: ErrorCode.invalidTxnState.rawValue
        default: code
        }
    }
}
