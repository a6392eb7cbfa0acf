import ClusterMetadata
import KafkaProtocol
import ServerDefaults

/// The settings of groups in the consumer protocol (KIP-848); times are milliseconds.
package struct ConsumerGroupSettings: Sendable {
    /// In which directions a group with members may change its protocol.
    package enum MigrationPolicy: String, CaseIterable, Sendable {
        case bidirectional, upgrade, downgrade, disabled

        var allowsUpgrade: Bool { self == .bidirectional || self == .upgrade }
        var allowsDowngrade: Bool { self == .bidirectional || self == .downgrade }
    }

    package var sessionTimeout = Int32(BoundedGroupSetting.sessionTimeout(.consumer).defaults.value)
    package var heartbeatInterval = Int32(
        BoundedGroupSetting.heartbeatInterval(.consumer).defaults.value
    )
    /// The least time between two target assignments of a group.
    package var assignmentInterval = Int32(
        BoundedGroupSetting.assignmentInterval(.consumer).defaults.value
    )
    package var maxSize = Int(Int32.max)
    /// The first is the default.
    package var assignors: [Assignor] = [.uniform, .range]
    package var migrationPolicy = MigrationPolicy.bidirectional

    /// The most distinct patterns that the members of one group may subscribe with.
    package static let maxPatterns = 256
    /// The most bytes of topic names that one member may subscribe to.
    package static let maxSubscriptionBytes = 1 << 20
    /// The node whose dynamic settings apply.
    package var nodeID = NodeID(Int32(Defaults.nodeID))

    package init() {}

    /// These settings, with what the group's own configuration overrides.
    func overridden(for group: String, in image: MetadataImage) -> ConsumerGroupSettings {
        let own = GroupConfigurationResolver(image).groupConfiguration(group)
        var settings = self
        settings.sessionTimeout = own.sessionTimeout ?? sessionTimeout
        settings.heartbeatInterval = own.heartbeatInterval ?? heartbeatInterval
        let dynamic = image.entityConfigs.number(of: .assignmentInterval, on: nodeID).map {
            Int32(clamping: $0)
        }
        settings.assignmentInterval = own.assignmentInterval ?? dynamic ?? assignmentInterval
        return settings
    }
}
