import Bytes
import KafkaProtocol

/// A transaction marker that a deleted topic's offline partitions receive only if the deletion is
/// undone.
///
/// Operators delete a topic that has lost its replicas, and transactions on its name must then
/// continue. The producer's later markers skip these partitions, because they would end its open
/// transaction with the outcome of another.
package struct DeferredMarker: Sendable, Equatable, BinaryCodable {
    /// The limit per deletion; the first markers are kept, since later ones mostly belong to later
    /// transactions.
    package static let limit = 1_000

    package let marker: TransactionMarker
    /// Whether the marker has the epoch after its transaction's (KIP-890).
    package let bumpsEpoch: Bool
    package let partitions: [Int32]

    package init(_ marker: TransactionMarker, bumpsEpoch: Bool, partitions: [Int32]) {
        (self.marker, self.bumpsEpoch, self.partitions) = (marker, bumpsEpoch, partitions)
    }

    package static let layout = Layout(
        Self.init(_:bumpsEpoch:partitions:),
        \.marker,
        \.bumpsEpoch,
        \.partitions
    )
}

extension TransactionMarker: BinaryCodable {
    package static let layout = Layout(
        Self.init(producer:outcome:coordinatorEpoch:),
        fields: Field(\.producer),
        Field(
            \.outcome,
            as: Bool.layout.map({ $0 ? .commit : .abort }, encoding: { $0 == .commit })
        ),
        Field(\.coordinatorEpoch)
    )
}
