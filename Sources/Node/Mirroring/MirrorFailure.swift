import ClusterMetadata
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
    /// The finding and, after a semicolon, the remedy.
    package let description: String

    package init(_ kind: Kind, _ finding: String, remedy: String? = nil) {
        self.kind = kind
        description = "\(finding); \(remedy ?? kind.remedy)"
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

extension MirrorFailure.Kind {
    /// What the metadata records when the failure stops the whole topic.
    package var cause: TopicFailure.Cause {
        switch self {
        case .recreated: .recreated
        case .compacted: .compacted
        case .expired: .expired
        case .truncated, .malformed, .unsupported, .restored, .replaced: .other
        }
    }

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
