import KafkaProtocol

/// While this object exists, the leader decides no compaction beyond the stable end of a captured
/// log.
final class CompactionHold: Sendable {
    let stableEnd: Offset

    init(stableEnd: Offset) { self.stableEnd = stableEnd }
}

/// The holds of one partition's existing captures; an abandoned capture may overlap with the next.
package struct CompactionHolds {
    private struct Reference {
        weak var hold: CompactionHold?
    }

    private var references: [Reference] = []

    package init() {}

    /// The highest `upTo` that leaves all captures restorable.
    package var limit: Offset { references.compactMap(\.hold?.stableEnd).min() ?? Offset(.max) }

    package mutating func add(_ capture: PartitionManifest.Capture) {
        references.removeAll { $0.hold == nil }
        references.append(Reference(hold: capture.hold))
    }
}
