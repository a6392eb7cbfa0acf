import Bytes

/// Why a mirrored topic has failed.
package struct TopicFailure: Sendable, Equatable {
    /// The raw values are stored.
    package enum Cause: UInt8, Sendable, BinaryCodable {
        case other = 1
        /// Another topic has taken the name at the source.
        case recreated = 2
        /// Compaction at the source has, or may have, removed what the mirror lacks.
        case compacted = 3
        /// The source deleted records before they were copied.
        case expired = 4
    }

    package let cause: Cause
    /// The text for people.
    package private(set) var reason: String
    /// Whether the reason ends with what the operator can do.
    package let hasRemedy: Bool
    /// Whether the cause is stored beside the reason, which needs ``FeatureLevel/level6``.
    let isCoded: Bool

    package init(_ cause: Cause, _ reason: String, hasRemedy: Bool) {
        (self.cause, self.reason, self.hasRemedy, isCoded) = (cause, reason, hasRemedy, true)
    }

    /// Derives the cause from the reason, since only that is stored below ``FeatureLevel/level6``.
    ///
    /// The releases up to 0.5.0 wrote these words, and put a semicolon before a remedy. Ours
    /// must keep both for as long as a cluster can run below that level.
    package init(uncoded reason: String) {
        let phrases: [(words: String, cause: Cause)] = [
            ("the source's topic was re-created", .recreated),
            ("the source's topic was deleted and created again", .recreated),
            ("the source has compacted", .compacted), ("dropped its tombstone", .compacted),
            ("the source has deleted", .expired),
        ]
        cause = phrases.first { reason.firstRange(of: $0.words) != nil }?.cause ?? .other
        (self.reason, hasRemedy, isCoded) = (reason, reason.contains(";"), false)
    }

    /// The failure as a cluster at this level can send and store it.
    package func stored(at level: FeatureLevel) -> Self {
        var kept = self
        kept.reason = String(
            decoding: reason.utf8.prefix(TopicMirror.maxReasonBytes),
            as: UTF8.self
        )
        return isCoded && level >= .level6 ? kept : Self(uncoded: kept.reason)
    }
}
