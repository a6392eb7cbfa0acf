import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// InitProducerId: an id for an idempotent producer, never given out twice.
struct InitProducerIdHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5
    let broker: BrokerServices

    func handle(
        _ request: InitProducerIdRequest,
        _ context: RequestContext
    ) async -> InitProducerIdResponse? {
        var response = InitProducerIdResponse()
        response.producerId = -1
        response.producerEpoch = -1
        // A producer states both its id and its epoch, or neither.
        guard request.transactionalId != "",
            (request.producerId == -1) == (request.producerEpoch == -1)
        else {
            response.errorCode = ErrorCode.invalidRequest.rawValue
            return response
        }
        guard request.transactionalId == nil else {
            response.errorCode = ErrorCode.transactionalIdAuthorizationFailed.rawValue
            return response
        }
        do {
            response.producerId = try await broker.metadata.nextProducerID()
            response.producerEpoch = 0
        } catch {
            // Told COORDINATOR_NOT_AVAILABLE, clients would look for the coordinator of a transaction.
            response.errorCode = ErrorCode.coordinatorLoadInProgress.rawValue
        }
        return response
    }
}
