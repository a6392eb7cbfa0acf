import KafkaProtocol

/// The reason why a partition cannot continue copying; the copied records stay.
package struct MirrorFailure: Error, Sendable, Equatable, CustomStringConvertible {
    package enum Kind: UInt8, Sendable {
        /// The source's log no longer continues ours.
        case truncated
        case recreated
        /// The source deleted records before they were copied; only below feature level 4.
        case expired
        /// Compaction at the source has, or may have, removed tombstones or markers that we lack.
        case compacted
        case malformed
        /// Valid in Kafka, but an old format or beyond one of our limits.
        case unsupported
        /// The source was restored, and has no record in common with us.
        case restored
        /// A cluster with another ID has the source's addresses and its topic.
        case replaced
    }

    package let kind: Kind
    /// A ``FailureReason`` with a remedy.
    package let description: String

    package init(_ kind: Kind, _ finding: String, remedy: String? = nil) {
        self.kind = kind
        description = FailureReason.text(finding, remedy: remedy ?? kind.remedy)
    }

    static func otherRecords(at offset: Offset) -> Self {
        Self(.truncated, "the source's log has diverged: it has other records at offset \(offset)")
    }

    static let incomparable = Self(
        .truncated,
        "the source's log has diverged, and no longer has the mirror's last records to compare"
    )

    static func missedTombstone(of offset: Offset) -> Self {
        Self(
            .compacted,
            "the source no longer has the key of the record at offset \(offset), and dropped its"
                + " tombstone before that was copied",
            remedy: "raise delete.retention.ms at the source, then write the tombstone again and"
                + " resume the topic, or delete it here to have it copied anew"
        )
    }
}

/// Writes and reads the reason of a failed mirror: a finding and, after a semicolon, maybe a remedy.
///
/// The metadata stores only this text, also from older releases, so it has no code to compare.
package enum FailureReason {
    /// A re-created topic, as a partition's leader finds it.
    static let recreatedForPartition = "the source's topic was re-created"
    /// The same, as the metadata leader finds it.
    package static let recreatedForTopic = "the source's topic was deleted and created again"

    package static func text(_ finding: String, remedy: String) -> String {
        "\(finding); \(remedy)"
    }

    package static func hasRemedy(_ reason: String) -> Bool { reason.contains(";") }

    package static func isRecreation(_ reason: String) -> Bool {
        [recreatedForPartition, recreatedForTopic].contains { reason.firstRange(of: $0) != nil }
    }
}

extension MirrorFailure.Kind {
    fileprivate var remedy: String {
        let anew = "delete it here to have it copied anew"
        return switch self {
        case .truncated, .restored:
            "only the mirror may have its last records, so fail the topic over, or save them and"
                + " \(anew). A resume passes only if the source has the same records again"
        case .recreated: "fail the topic over to keep its records, or \(anew)"
        case .replaced:
            "fail the topic over, or resume it once the link's own source is back; to copy the"
                + " other cluster, delete the topics here and create a new link"
        case .expired: "raise the feature level to 4 and resume the topic, or \(anew)"
        case .compacted: "raise the topic's delete.retention.ms at the source, and \(anew)"
        case .malformed: "repair the source's replica and resume the topic, or fail it over"
        case .unsupported: "exclude the topic from the link, or fail it over"
        }
    }
}
