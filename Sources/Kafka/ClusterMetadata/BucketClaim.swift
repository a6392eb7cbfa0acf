import Bytes
import KafkaWire

/// A cluster's claim to its prefix in the object store, replicated before it is written there.
package struct BucketClaim: Sendable, Equatable, BinaryCodable {
    /// 1 for the first cluster under the prefix; a restored cluster takes the next number.
    package let incarnation: UInt32
    /// Distinguishes this cluster from another that claims the same incarnation.
    package let token: KafkaUUID
    /// Whether a node has seen the claim in the store; from then on, a prefix without it is the
    /// wrong one.
    package private(set) var isWritten = false

    package init(incarnation: UInt32, token: KafkaUUID) {
        self.incarnation = incarnation
        self.token = token
    }

    package var written: BucketClaim {
        var claim = self
        claim.isWritten = true
        return claim
    }

    package static let layout = Layout(Self.init(incarnation:token:), \.incarnation, \.token)
        .then(\.isWritten, as: flag)

    private static let flag = UInt8.layout
        .require({ $0 <= 1 }, else: { .unsupportedVersion(Int16($0)) })
        .map({ $0 == 1 }, encoding: { $0 ? 1 : 0 })
}
