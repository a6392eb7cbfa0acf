import KafkaWire

/// The random id that distinguishes a cluster from every other, whatever their names.
package struct ClusterIdentity: Sendable, Equatable {
    package let uuid: KafkaUUID
    /// Whether clients see it as the cluster id; otherwise they see the cluster's name.
    package let isShownToClients: Bool

    package init(uuid: KafkaUUID, isShownToClients: Bool) {
        self.uuid = uuid
        self.isShownToClients = isShownToClients
    }
}
