import KafkaProtocol
import KafkaWire

/// Where a node listens.
package struct BrokerEndpoint: Sendable, Equatable, CustomStringConvertible {
    package var host: String
    package var port: UInt16

    package init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    package var description: String { "\(host):\(port)" }
}

/// The description that a node gives of itself when it registers.
package struct BrokerRegistration: Sendable, Equatable {
    package var id: NodeID
    /// The id written into the data directory when it was created, so a wiped disk has a new one.
    package var directoryID: KafkaUUID
    /// Identifies this run of the process.
    package var incarnation: KafkaUUID
    /// The address of the listener PLAINTEXT; port 0 if there is none.
    package var kafka: BrokerEndpoint
    package var raft: BrokerEndpoint
    package var rack: String?

    package init(
        id: NodeID,
        directoryID: KafkaUUID,
        incarnation: KafkaUUID,
        kafka: BrokerEndpoint,
        raft: BrokerEndpoint,
        rack: String? = nil
    ) {
        self.id = id
        self.directoryID = directoryID
        self.incarnation = incarnation
        self.kafka = kafka
        self.raft = raft
        self.rack = rack
    }
}

extension MetadataImage {
    package struct Broker: Sendable, Equatable {
        package let registration: BrokerRegistration
        /// Increases with every registration in the cluster; 0 for a broker that never registered.
        package let epoch: BrokerEpoch
        /// Set while the metadata leader receives no heartbeats from the node.
        package internal(set) var isFenced = false
        /// Set from when the broker announces a stop until it registers again.
        package internal(set) var isStopping = false
        /// Set from when an operator declares the data directory lost until another directory
        /// registers.
        package internal(set) var mayBeReplaced = false
        /// Kept across registrations.
        package internal(set) var status = BrokerStatus.active
        var registeredListeners: [BrokerListener]?

        package var id: NodeID { registration.id }
        package var host: String { registration.kafka.host }
        package var port: UInt16 { registration.kafka.port }
        package var rack: String? { registration.rack }

        /// Whether the broker can take on replicas and leaderships.
        package var isUsable: Bool { !isFenced && !isStopping }
        package var isDraining: Bool { status != .active }
    }

    /// The numbers of partitions that are assigned to a broker.
    package struct BrokerLoad: Sendable, Equatable {
        package internal(set) var replicas = 0
        /// The number of partitions whose first replica is on this broker.
        package internal(set) var preferred = 0
    }
}
