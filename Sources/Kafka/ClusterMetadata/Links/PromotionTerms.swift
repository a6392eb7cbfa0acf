import Bytes
import Platform

/// The terms that the operator has accepted for a planned promotion; needs ``FeatureLevel/level4``.
///
/// They are stored once per link, since each of the promotion's topics would repeat them.
package struct PromotionTerms: Sendable, Equatable {
    /// How many promotions of a link are remembered.
    static let maxKept = 32
    package static let maxAccepted = 2_000
    static let maxReasons = 20

    /// The start time of the ``Promotion``.
    package let startedAt: WallTime
    /// Whether the whole link is promoted, so that a topic which it does not mirror is a
    /// difference.
    package let isWholeLink: Bool
    /// The ids of differences.
    package let accepted: [String]
    /// Empty unless the last step has cancelled the promotion.
    package private(set) var cancelledBy: [Difference] = []

    package init(startedAt: WallTime, isWholeLink: Bool, accepted: [String]) {
        self.startedAt = startedAt
        self.isWholeLink = isWholeLink
        self.accepted = accepted
    }

    package func cancelled(by differences: [Difference]) -> Self {
        var terms = self
        terms.cancelledBy = Array(differences.prefix(Self.maxReasons))
        return terms
    }
}

extension Difference {
    /// Whether this difference blocks a planned cut-over.
    ///
    /// Only a `decision` can be accepted: its id must not also excuse records that are still being
    /// copied.
    package func blocks(accepting ids: Set<String>) -> Bool {
        stops && !(resolution == .decision && ids.contains(id))
    }
}

extension PromotionTerms: BinaryCodable {
    package static let layout = Layout(Self.init, \.startedAt, \.isWholeLink, \.accepted)
        .then(\.cancelledBy)
}

extension Difference: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        \.kind,
        \.name,
        \.effect,
        \.resolution,
        \.detail,
        \.remedy
    )
}
