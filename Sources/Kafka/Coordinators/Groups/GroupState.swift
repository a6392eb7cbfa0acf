/// The state of a group of any protocol, as clients see it.
package enum GroupState: String, Sendable {
    case empty = "Empty"
    case preparingRebalance = "PreparingRebalance"
    case completingRebalance = "CompletingRebalance"
    /// A group whose target assignment is older than its epoch.
    case assigning = "Assigning"
    /// A group with a member that has not reached its target assignment.
    case reconciling = "Reconciling"
    /// A streams group whose topics are missing, or do not fit its topology.
    case notReady = "NotReady"
    case stable = "Stable"
    case dead = "Dead"

    init(_ state: ClassicGroup.State) {
        self =
            switch state {
            case .empty: .empty
            case .preparingRebalance: .preparingRebalance
            case .completingRebalance: .completingRebalance
            case .stable: .stable
            case .dead: .dead
            }
    }
}

/// A group in a list of groups.
package struct GroupSummary: Sendable, Equatable {
    package var id: String
    package var type: GroupType
    package var protocolType: String
    package var state: GroupState
    package var members: Int

    package init(id: String, type: GroupType, protocolType: String, state: GroupState, members: Int)
    {
        self.id = id
        self.type = type
        self.protocolType = protocolType
        self.state = state
        self.members = members
    }
}

/// A group's membership protocol.
package enum GroupType: String, Sendable, CaseIterable {
    case classic, consumer, streams, share

    /// The states that such a group can have while it exists.
    package var states: [GroupState] {
        switch self {
        case .classic: [.empty, .preparingRebalance, .completingRebalance, .stable]
        case .consumer: [.empty, .assigning, .reconciling, .stable]
        case .streams: [.empty, .notReady, .assigning, .reconciling, .stable]
        case .share: [.empty, .stable]
        }
    }
}
