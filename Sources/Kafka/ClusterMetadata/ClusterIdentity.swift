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

extension MetadataImage {
    /// `nil` below feature level 3.
    package var clusterUUID: KafkaUUID? { identity?.uuid }

    /// Whether no release before 0.6.0 can have served the cluster's data.
    package var beganAtLevel6: Bool { firstLevel != nil }

    /// The cluster id that clients see, given the cluster's configured name.
    package func clusterID(named name: String) -> String {
        guard let identity, identity.isShownToClients else { return name }
        return "\(identity.uuid)"
    }
}
