import ClusterMetadata

extension GroupRecords.Decoded {
    /// The switch has no default, so that new state cannot be added without a row in the inventory.
    ///
    /// `nil` for a group's members, which rejoin after every event that ends their coordinator.
    var kind: StateKind? {
        switch self {
        case .offset, .act, .kept, .overtaken, .removedMember(.fenced, _, _, _): .positions
        case .share: .deliveryState
        case .group, .consumer, .streams, .removedMember(.departed, _, _, _), .unknown: nil
        }
    }
}
