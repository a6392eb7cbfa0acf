import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaServer
import RecordAPIs

/// InitProducerId: a new id for an idempotent producer, or the next epoch of a transactional one.
struct InitProducerIdHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5
    let metadata: MetadataService
    let transactions: TransactionService
    let levels: FeatureLevels

    func handle(
        _ request: InitProducerIdRequest,
        _ context: RequestContext
    ) async -> InitProducerIdResponse? {
        let reply = await initialize(request)
        var response = InitProducerIdResponse()
        response.errorCode = reply.code.wireValue(knowsProducerFenced: context.apiVersion >= 4)
        response.producerId = reply.producer?.id ?? -1
        response.producerEpoch = reply.producer?.epoch ?? -1
        return response
    }

    private func initialize(_ request: InitProducerIdRequest) async -> TransactionReply {
        // A producer states both its id and its epoch, or neither.
        guard request.transactionalId != "",
            (request.producerId == -1) == (request.producerEpoch == -1)
        else { return TransactionReply(.invalidRequest) }
        guard let id = request.transactionalId else {
            guard let producerID = try? await metadata.nextProducerID() else {
                // After COORDINATOR_NOT_AVAILABLE, clients would look for a transaction coordinator.
                return TransactionReply(.coordinatorLoadInProgress)
            }
            return TransactionReply(.none, producer: ProducerIdentity(id: producerID, epoch: 0))
        }
        let isLong = id.wireByteCount > TransactionSettings.maxIDBytesAtLevel2
        switch await levels.status(of: isLong ? .level3 : .level2) {
        case .reached: break
        case .notReached where isLong: return TransactionReply(.invalidRequest)
        case .notReached: return TransactionReply(.transactionalIdAuthorizationFailed)
        case .unknown: return TransactionReply(.coordinatorNotAvailable)
        }
        let stated = ProducerIdentity(id: request.producerId, epoch: request.producerEpoch)
        return await transactions.submit(
            .initialize(
                timeoutMilliseconds: request.transactionTimeoutMs,
                current: stated.id == -1 ? nil : stated
            ),
            for: id
        )
    }
}
