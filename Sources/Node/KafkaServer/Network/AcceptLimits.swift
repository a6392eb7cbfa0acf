import ClusterMetadata
import NodeCore
import ServerDefaults

/// The limits on a node's connections: its settings, or the dynamic values that override them.
struct AcceptLimits {
    /// The version of the metadata image from which the limits were read.
    let version: UInt64
    let connections: Int
    private(set) var perAddress: AddressLimits

    init(_ settings: BrokerSettings, _ published: PublishedImage) {
        version = published.version
        let (image, node) = (published.current, settings.nodeID)
        let wanted =
            image.entityConfigs.number(of: .maxConnections, on: node)
            ?? settings.options.maxConnections
        connections = min(wanted, settings.connectionFiles)
        perAddress = settings.addressLimits
        if let count = image.entityConfigs.number(of: .maxConnectionsPerAddress, on: node) {
            perAddress.connections = count
        }
        if let overrides = image.entityConfigs.addressLimits(on: node) {
            perAddress.overrides = overrides
        }
    }
}
