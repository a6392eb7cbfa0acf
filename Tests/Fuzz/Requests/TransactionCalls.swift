import Bytes
import FuzzDriver
import KafkaProtocol
import Platform

@testable import Coordination
@testable import NodeCore
@testable import Operations
@testable import Partitions

/// The node calls that verify transactions and carry markers: what is accepted encodes to itself.
enum TransactionCalls {
    /// The first byte of an input for this target.
    static let kind: UInt8 = 2

    static func check(_ payload: ByteSlice) {
        check(VerificationRequest.self, payload)
        check(MarkerRequest.self, payload)
        let response = MarkerRequest.call.response
        if let errors = try? response.decode(payload) {
            require(response.encode(errors) == payload, "\(errors) encode otherwise")
        }
    }

    private static func check<Request: PartitionsRequest>(_: Request.Type, _ payload: ByteSlice) {
        guard let requests = try? Request.call.request.decode(payload) else { return }
        require(Request.call.request.encode(requests) == payload, "\(requests) encode otherwise")
    }

    static var seeds: [FuzzProgram.Seed] {
        let producer = ProducerIdentity(id: 7, epoch: 1)
        let partition = PartitionReference(TopicPartition(topic: "t", partition: 3), groupID: 9)
        let verification = VerificationRequest(
            transaction: TransactionContext(id: "id", addsPartition: true),
            producer: producer,
            partitions: [partition, partition]
        )
        let marker = MarkerRequest(
            marker: TransactionMarker(producer: producer, outcome: .commit, coordinatorEpoch: 4),
            bumpsEpoch: true,
            partitions: [.init(partition: partition, leaderEpoch: 2)]
        )
        return [
            (
                "call-verify",
                [kind]
                    + VerificationRequest.call.request.encode([verification, verification]).array
            ),
            ("call-markers", [kind] + MarkerRequest.call.request.encode([marker, marker]).array),
        ]
    }
}
