import Bytes
import KafkaProtocol
import Security

/// A change of users, ACLs or quotas; it needs ``FeatureLevel/level2``.
package enum SecurityCommand: Sendable, Equatable, BinaryCodable {
    /// The records of one change take effect together or not at all; each change has an outcome.
    case alter(changes: [[SecurityRecord]], validateOnly: Bool)
    /// Creates a super user, unless a bootstrap file has created one of that name before.
    case bootstrap(user: String, [ScramCredential])
    /// Declares a node's policy and the number of members it knows; needs ``FeatureLevel/level3``.
    case declare(NodePolicy, node: NodeID, epoch: BrokerEpoch, members: Int32)

    /// The error for any security command at this level; `nil` if they are allowed.
    package static func refusal(at level: FeatureLevel) -> MetadataError? {
        guard level < .level2 else { return nil }
        return .init(.invalidRequest, "storing users, ACLs and quotas", needs: .level2, at: level)
    }

    package static let layout = Layout<Self>(cases: [
        Case(1, Self.alter) {
            if case .alter(let changes, let validateOnly) = $0 {
                (changes, validateOnly)
            } else {
                nil
            }
        },
        Case(2, Self.bootstrap) {
            if case .bootstrap(let user, let credentials) = $0 { (user, credentials) } else { nil }
        },
        Case(3, Self.declare) {
            guard case .declare(let policy, let node, let epoch, let members) = $0 else {
                return nil
            }
            return (policy, node, epoch, members)
        },
    ])
}
