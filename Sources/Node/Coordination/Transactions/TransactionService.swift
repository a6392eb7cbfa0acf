import Coordinators
import KafkaProtocol

package typealias TransactionService = CoordinatorService<TransactionDriver>

/// A deposed coordinator must not respond from its stale state: it could acknowledge a commit that
/// never happens, or let a late batch open a transaction that nobody ends. So every reply rests on
/// a committed write, or on a confirmation of leadership.
extension CoordinatorService: LocalTransactionCoordinator where Driver == TransactionDriver {
    package func submit(_ change: TransactionRequest, for id: String) async -> TransactionReply {
        let reply = await request(key: id) { $0.submit(change, for: id, token: $1, now: $2) }
        guard let reply else { return TransactionReply(await refusal(key: id)) }
        guard let epoch = reply.unconfirmedEpoch else { return reply }
        guard await confirmsLead(key: id),
            await read(key: id, { $0.coordinatorEpoch == epoch }) == true
        else { return TransactionReply(.notCoordinator) }
        return reply
    }

    package func verify(
        id: String,
        producer: ProducerIdentity,
        partitions: [TopicPartition],
        adds: Bool
    ) async -> [TopicPartition: ErrorCode] {
        let code: ErrorCode
        if adds {
            code = await submit(.add(partitions, producer, .epochPerTransaction), for: id).code
        } else if await confirmsLead(key: id),
            let codes = await read(key: id, { $0.verify(partitions, id: id, producer: producer) })
        {
            return codes
        } else {
            code = await refusal(key: id)
        }
        return Dictionary(partitions.map { ($0, code) }) { first, _ in first }
    }
}
