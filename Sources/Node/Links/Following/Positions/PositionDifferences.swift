import ClusterMetadata
import Coordinators
import KafkaProtocol
import Platform

/// Says how one group's positions here differ from the source's.
struct PositionDifferences {
    let rules: PositionRules
    let group: PositionRules.Group

    static func ofGroup(
        _ id: String,
        _ effect: Difference.Effect,
        _ resolution: Difference.Resolution,
        _ predicate: String,
        remedy: String = ""
    ) -> Difference {
        let detail = "group \(id.quotedInput) \(predicate)"
        return Difference(.positions, id, effect, resolution, detail, remedy: remedy)
    }

    static func consumesHere(_ id: String) -> Difference {
        ofGroup(
            id,
            .repeats,
            .decision,
            "has had members here, so it does not follow its later positions on the source",
            remedy: "delete it here, or exclude it from the link"
        )
    }

    /// The partitions in which the two sides differ even with the source's capped at the mirror's end.
    private var unequal: [PartitionID] {
        rules.partitions(of: group).filter { partition in
            group.local.positions[partition]
                != group.source[partition].map { rules.clamped($0, in: partition) }
        }
    }

    private func isAhead(in partition: PartitionID) -> Bool {
        guard let here = group.local.positions[partition] else { return false }
        return here.offset > group.source[partition]?.offset ?? .min
    }

    /// As in "is at 7 in orders-0 here, and is at 9 on the source".
    private func describe(_ partition: PartitionID, of count: Int) -> String {
        let here =
            group.local.positions[partition].map { "is at \($0.offset)" } ?? "has no position"
        let there = group.source[partition].map { "is at \($0.offset)" } ?? "has none"
        let name = rules.name(of: partition).map { "\($0)" } ?? ""
        let others = count > 1 ? " (\(count) partitions differ)" : ""
        return "\(here) in \(name) here, and \(there) on the source\(others)"
    }

    /// The difference that following will resolve.
    var pending: Difference? {
        let partitions = unequal.filter { rules.follows(group.local, in: $0) }
        let skipping = partitions.first { isAhead(in: $0) || group.local.positions[$0] == nil }
        return (skipping ?? partitions.first).map {
            let effect: Difference.Effect = skipping == nil ? .repeats : .skips
            return Self.ofGroup(group.id, effect, .waiting, describe($0, of: partitions.count))
        }
    }

    /// Returns the part of ``pending`` that remains after an import that the cut has limited.
    func heldBack(by holdUp: SourceCut.HoldUp) -> Difference? {
        func isBehindSource(_ position: GroupOffset?, in partition: PartitionID) -> Bool {
            (position?.offset ?? -1) < (group.source[partition]?.offset ?? -1)
        }
        let partitions = rules.partitions(of: group).filter {
            rules.follows(group.local, in: $0) && isBehindSource(group.local.positions[$0], in: $0)
        }
        // As in a Streams application, which deletes its repartitioned input once it is processed.
        let deleted = group.safe.filter {
            rules.isDeleted($1, in: $0) && isBehindSource($1, in: $0)
        }
        if let partition = deleted.keys.min() {
            let name = rules.name(of: partition).map { "\($0)" } ?? ""
            let predicate =
                "has processed records of \(name) that are deleted, and their output may be missing"
                + " here while \(holdUp.detail)"
            return Self.ofGroup(group.id, .skips, .waiting, predicate, remedy: holdUp.remedy)
        }
        let missing = partitions.first { group.local.positions[$0] == nil }
        return (missing ?? partitions.first).map {
            Self.ofGroup(
                group.id,
                missing == nil ? .repeats : .skips,
                holdUp.needsOperator && missing == nil ? .decision : .waiting,
                "\(describe($0, of: partitions.count)), and is held back while \(holdUp.detail)",
                remedy: holdUp.remedy
            )
        }
    }

    /// Returns the difference that the link leaves alone.
    func lasting(hasMembersOnSource: Bool) -> Difference? {
        let partitions = unequal.filter {
            guard let source = group.source[$0] else { return false }
            return !rules.follows(group.local, in: $0)
                && source.offset != group.local.positions[$0]?.offset
        }
        guard !partitions.isEmpty else { return nil }
        guard group.local.use != .shareGroup else {
            let predicate = "is a share group here, so it cannot have the source's positions"
            return Self.ofGroup(group.id, .skips, .decision, predicate, remedy: "delete it here")
        }
        guard let ahead = partitions.first(where: isAhead) else {
            return Self.consumesHere(group.id)
        }
        // An application that runs only on the source has not moved, so others have consumed here.
        let wasTrial = hasMembersOnSource && group.local.use == .hadMembers
        return Self.ofGroup(
            group.id,
            wasTrial ? .skips : .differs,
            .decision,
            "has consumed here, and keeps its positions: it \(describe(ahead, of: partitions.count))",
            remedy: "if that was a trial, stop it and delete the group here"
        )
    }

    /// Positions deleted here since a promotion; `copy-back` carries offsets, but no deletion.
    var deletedHere: Difference? {
        let partitions = rules.partitions(of: group).filter { group.local.positions[$0] == nil }
        return partitions.first.map {
            Self.ofGroup(
                group.id,
                .differs,
                .decision,
                describe($0, of: partitions.count),
                remedy: "if it is to begin anew, delete its offsets there"
            )
        }
    }
}
