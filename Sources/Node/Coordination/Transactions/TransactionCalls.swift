import Bytes
import KafkaProtocol
import NodeCore
import Partitions

/// A request to another node about some partitions; the response has one error code per partition.
///
/// One node call carries several requests.
protocol PartitionsRequest: Sendable, BinaryCodable {
    associatedtype Target: Sendable
    static var call: NodeCall<[Self], [ErrorCode]> { get }
    var partitions: [Target] { get set }
}

/// The coding that all ``PartitionsRequest``s share.
enum PartitionsCall {
    /// Keeps a call far below the limit of payloads, whatever the names' lengths.
    static let maxPartitions = 1_024
    static let maxRequests = 64

    static func call<Request: PartitionsRequest>(
        _ operation: NodeOperation
    ) -> NodeCall<[Request], [ErrorCode]> {
        NodeCall(
            operation,
            request: .repeated(Request.layout, limit: maxRequests),
            response: .repeated(ErrorCode.layout)
        )
    }

    fileprivate static let count = Layout<Int>.uint16.atMost(maxPartitions)

    fileprivate static let producer = Layout(
        ProducerIdentity.init(id:epoch:),
        fields: Field(\.id, as: .standard.nonNegative),
        Field(\.epoch, as: .standard.nonNegative)
    )

    /// A u16 length precedes the reference, since its topic name has no length prefix.
    fileprivate static let reference = Layout<PartitionReference>(minimumSize: 2) {
        reference,
        writer in
        let bytes = reference.encoded()
        writer.write(UInt16(bytes.count))
        writer.write(bytes)
    } read: { (reader) throws(MalformedBytes) in
        try PartitionReference(decoding: reader.readSlice(Int(try reader.readUInt16())))
    }
}

extension VerificationRequest: PartitionsRequest {
    static let call: NodeCall<[Self], [ErrorCode]> = PartitionsCall.call(.verifyTransaction)

    package static let layout = Layout(
        { Self(transaction: .init(id: $2, addsPartition: $1), producer: $0, partitions: $3) },
        fields: Field(\.producer, as: PartitionsCall.producer),
        Field(\.transaction.addsPartition),
        Field(\.transaction.id, as: .longText),
        Field(\.partitions, as: .list(PartitionsCall.reference, count: PartitionsCall.count))
    )
}

/// Asks the leader of partitions to append a marker to each.
package struct MarkerRequest: PartitionsRequest, Equatable {
    package struct Target: Sendable, Equatable {
        let partition: PartitionReference
        /// The marker is appended only in this leader epoch.
        let leaderEpoch: LeaderEpoch

        package init(partition: PartitionReference, leaderEpoch: LeaderEpoch) {
            self.partition = partition
            self.leaderEpoch = leaderEpoch
        }
    }

    static let call: NodeCall<[Self], [ErrorCode]> = PartitionsCall.call(.writeMarkers)

    let marker: TransactionMarker
    /// Whether the marker has the epoch after its transaction's (KIP-890).
    let bumpsEpoch: Bool
    package var partitions: [Target]

    package init(marker: TransactionMarker, bumpsEpoch: Bool, partitions: [Target]) {
        self.marker = marker
        self.bumpsEpoch = bumpsEpoch
        self.partitions = partitions
    }

    package static let layout = Layout(
        Self.init(marker:bumpsEpoch:partitions:),
        fields: Field(\.marker, as: marker),
        Field(\.bumpsEpoch),
        Field(\.partitions, as: .list(target, count: PartitionsCall.count))
    )

    private static let marker = Layout(
        { TransactionMarker(producer: $0, outcome: $1 ? .commit : .abort, coordinatorEpoch: $2) },
        fields: Field(\.producer, as: PartitionsCall.producer),
        Field { $0.outcome == .commit },
        Field(\.coordinatorEpoch)
    )

    private static let target = Layout(
        { Target(partition: $1, leaderEpoch: $0) },
        fields: Field(\.leaderEpoch),
        Field(\.partition, as: PartitionsCall.reference)
    )
}
