import Bytes
import KafkaProtocol
import KafkaWire

/// The stage of a broker's removal from the cluster; the raw values are stored.
///
///     active  <->  draining  ->  leaving  ->  removed
package enum BrokerStatus: UInt8, Sendable, BinaryCodable {
    case active
    /// The broker gets no new replicas, and transfers its leaderships.
    case draining
    /// The broker has no replicas; the metadata leader removes it as a voter and then unregisters
    /// it.
    case leaving
}

/// A data directory that must never take part again.
package struct RemovedNode: Sendable, Equatable, BinaryCodable {
    /// The maximum number of remembered nodes; the oldest is forgotten first.
    package static let limit = 1_000

    /// -1 if the node continues under another directory id, and so keeps its configured address.
    package let id: NodeID
    package let directoryID: KafkaUUID

    package init(id: NodeID, directoryID: KafkaUUID) {
        self.id = id
        self.directoryID = directoryID
    }

    package static let layout = Layout(Self.init(id:directoryID:), \.id, \.directoryID)
}
