import KafkaProtocol
import LogStorage

/// While it lives, the leader decides no compaction beyond the stable end of a recovery point.
final class CompactionHold: Sendable {
    fileprivate let stableEnd: Offset

    fileprivate init(stableEnd: Offset) { self.stableEnd = stableEnd }
}

/// The holds on one partition; a recovery point that was given up may overlap with the next.
struct CompactionHolds {
    private struct Reference {
        weak var hold: CompactionHold?
    }

    private var references: [Reference] = []

    var limit: Offset { references.compactMap(\.hold?.stableEnd).min() ?? Offset(.max) }

    fileprivate mutating func add(_ hold: CompactionHold) {
        references.removeAll { $0.hold == nil }
        references.append(Reference(hold: hold))
    }
}

extension Partition {
    /// To be called in the turn of the loop in which the partition is captured.
    func holdCompaction() -> CompactionHold {
        let hold = CompactionHold(stableEnd: log.firstUnstableOffset)
        cleanerProgress.holds.add(hold)
        return hold
    }

    /// A manifest's sections, which go with the current extents; `nil` if another leader has passed
    /// the hold.
    func manifestSections(under hold: CompactionHold) -> CheckpointSections? {
        log.sections(restorableTo: hold.stableEnd)
    }
}
