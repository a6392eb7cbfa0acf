import Bytes
import KafkaProtocol
import KafkaWire

/// How far a broker is on its way out of the cluster; the numbers are stored.
///
///     active  <->  draining  ->  leaving  ->  removed
package enum BrokerStatus: UInt8, Sendable, BinaryCodable {
    case active
    /// It gets no new replica, and hands its leaderships over.
    case draining
    /// It has no replica; the metadata leader takes its vote and then its registration.
    case leaving
}

/// A data directory that must never take part again.
package struct RemovedNode: Sendable, Equatable, BinaryCodable {
    /// This many are remembered; the oldest is forgotten first.
    package static let limit = 1_000

    /// -1 if the node goes on under another directory id, and so keeps its configured address.
    package let id: Int32
    package let directoryID: KafkaUUID

    package init(id: Int32, directoryID: KafkaUUID) {
        self.id = id
        self.directoryID = directoryID
    }

    package static let layout = Layout(Self.init(id:directoryID:), \.id, \.directoryID)
}

extension MetadataImage {
    package func checkCanDrain() throws(MetadataError) {
        guard featureLevel < .level2 else { return }
        throw .init(
            .invalidRequest,
            "draining needs feature level 2; upgrade every node, and unset feature.level.max"
        )
    }

    func removal(of broker: Broker) -> [MetadataRecord] {
        let removed = RemovedNode(id: broker.id, directoryID: broker.registration.directoryID)
        return [.removeBroker(id: broker.id, epoch: broker.epoch)]
            + (featureLevel >= .level2 ? [.removedNode(removed)] : [])
    }
}
