import Bytes
import KafkaProtocol

/// A leader's decision that its partition forgets idle producers.
package struct ProducerEviction: Sendable, Equatable, BinaryCodable {
    static let maxProducers = 16_384

    /// The log end at the decision; a producer that has appended at or after it is kept.
    package let logEnd: Offset
    package let producerIDs: [Int64]

    package static let layout = Layout(
        Self.init,
        fields: Field(\.logEnd),
        Field(\.producerIDs, as: .counted(.standard))
    )
}
