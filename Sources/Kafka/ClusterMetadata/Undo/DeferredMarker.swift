import Bytes
import KafkaProtocol

/// A transaction's marker that offline partitions of a deleted topic get only with its undo.
///
/// Operators delete a topic that has lost its replicas, and transactions on its name must then go on.
/// The producer's later markers skip these partitions: they would end its open transaction with the
/// outcome of another.
///
///     producer id i64, producer epoch i16, commits u8, coordinator epoch i32, bumps epoch u8,
///     a list of partitions i32
package struct DeferredMarker: Sendable, Equatable {
    /// Per deletion; the first ones stay, since later ones are mostly of transactions that began after it.
    package static let limit = 1_000

    package let marker: TransactionMarker
    /// Whether the marker has the epoch after its transaction's (KIP-890).
    package let bumpsEpoch: Bool
    package let partitions: [Int32]

    package init(_ marker: TransactionMarker, bumpsEpoch: Bool, partitions: [Int32]) {
        (self.marker, self.bumpsEpoch, self.partitions) = (marker, bumpsEpoch, partitions)
    }

    func write(to writer: inout ByteWriter) {
        writer.write(marker.producer.id)
        writer.write(marker.producer.epoch)
        writer.write(flag: marker.outcome == .commit)
        writer.write(marker.coordinatorEpoch)
        writer.write(flag: bumpsEpoch)
        writer.write(list: partitions) { $0.write($1) }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        marker = TransactionMarker(
            producer: ProducerIdentity(id: try reader.read(), epoch: try reader.read()),
            outcome: try reader.readFlag() ? .commit : .abort,
            coordinatorEpoch: try reader.read()
        )
        bumpsEpoch = try reader.readFlag()
        partitions = try reader.readList(elementBytes: 4) { (reader) throws(MalformedBytes) in
            try reader.readInt32()
        }
    }
}
