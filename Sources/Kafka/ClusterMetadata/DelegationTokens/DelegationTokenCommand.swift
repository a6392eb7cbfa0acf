import Bytes
import KafkaProtocol
import KafkaWire
import Platform

/// A change of a delegation token; it needs ``FeatureLevel/level5``.
///
/// The requesting node has put in the times, so a retry has the same effect.
package enum DelegationTokenCommand: Equatable, Sendable, BinaryCodable {
    /// With `byStoredUser`, it fails if the requester has been deleted meanwhile.
    case create(DelegationToken, byStoredUser: Bool)
    /// Fails if the token has expired by `now`.
    case setExpiry(KafkaUUID, ClusterTime, now: ClusterTime)
    case remove(KafkaUUID)

    /// The error for any such command at this level; `nil` if they are allowed.
    package static func refusal(at level: FeatureLevel) -> MetadataError? {
        guard level < .level5 else { return nil }
        return .init(.unsupportedVersion, "a delegation token", needs: .level5, at: level)
    }

    package static let layout = Layout<Self>(cases: [
        Case(1, Self.create) {
            if case .create(let token, let byStoredUser) = $0 { (token, byStoredUser) } else { nil }
        },
        Case(2, Self.setExpiry) {
            if case .setExpiry(let id, let time, let now) = $0 { (id, time, now) } else { nil }
        },
        Case(3, Self.remove) { if case .remove(let id) = $0 { id } else { nil } },
    ])
}
