import Bytes
import KafkaMessages
import KafkaProtocol
import NodeCore
import Security

#if CHRONIK_PLANT
import Platform
#endif

/// Requires Write on each topic, and on the transactional id for transactional batches.
extension ProduceRequest: AuthorizedRequest {
    private typealias Refused = ProduceResponse.TopicProduceResponse

    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        var outcome: Authorization<Self>
        if let id = transactionalId, !access.allows(.write, on: .transactionalID(id)),
            mayHaveTransactionalBatch,
            let denial = access.denial(of: .write, on: .transactionalID(id))
        {
            var response = ProduceResponse()
            response.responses = topicData.map { Self.refusal(of: $0, denial.error) }
            outcome = .refused(response)
        } else {
            outcome = restrict(\.topicData, ProduceResponse(), results: \.responses) { topic in
                // An unknown id must not reach the handler, which might find the topic without an
                // ACL check.
                guard let name = version >= 13 ? access.topicName(of: topic.topicId) : topic.name
                else { return Self.refusal(of: topic, .unknownTopicId) }
                return access.denial(of: .write, on: .topic(name))
                    .map { Self.refusal(of: topic, $0.error) }
            }
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .refusedRecordsAppended,
            case .restricted(let rest, let amend) = outcome
        {
            outcome = .restricted(self) { response in
                response.responses.removeAll { !rest.topicData.map(\.name).contains($0.name) }
                amend(&response)
            }
        }
        #endif
        if acks == 0, case .refused(let response) = outcome {
            outcome = .disconnected(.refusedWithoutResponse, insteadOf: response)
        }
        return outcome
    }

    /// Only the first batch of a partition counts: the handler refuses records that have several.
    private var mayHaveTransactionalBatch: Bool {
        topicData.contains { topic in
            topic.partitionData.contains { partition in
                partition.records?.joined().flatMap { try? RecordBatch.framed($0) }?
                    .isTransactional ?? true
            }
        }
    }

    private static func refusal(of topic: TopicProduceData, _ error: ErrorCode) -> Refused {
        var refused = Refused()
        (refused.name, refused.topicId) = (topic.name, topic.topicId)
        refused.partitionResponses = topic.partitionData.map { asked in
            var partition = ProduceResponse.PartitionProduceResponse()
            (partition.index, partition.errorCode) = (asked.index, error.rawValue)
            partition.baseOffset = -1
            return partition
        }
        return refused
    }
}
