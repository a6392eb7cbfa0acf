import ClusterMetadata

extension GroupRecords.Decoded {
    /// Has no default, so that new state cannot come without its row in the inventory.
    ///
    /// `nil` for a group's members, who join again after every event that ends their coordinator.
    var kind: StateKind? {
        switch self {
        case .offset, .act, .kept: .positions
        case .share: .deliveryState
        case .group, .consumer, .streams, .unknown: nil
        }
    }
}
