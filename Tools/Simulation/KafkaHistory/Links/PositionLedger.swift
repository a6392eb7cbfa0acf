import KafkaProtocol

/// The positions that a link has imported, as one reader sees them over time.
package struct PositionLedger {
    package typealias Position = SavedState.GroupOffset

    private var newest: [Reader: Int64] = [:]

    package init() {}

    private static func violation(_ position: Position, _ what: String) -> [HistoryViolation] {
        let subject =
            "group \(position.group) is at \(position.offset) of \(position.topicPartition)"
        return [HistoryViolation(.wrongPosition, "\(subject), \(what)")]
    }

    /// No position lies beyond the mirror's `end`, which was read after it.
    ///
    /// None goes back unless `mayRewind`, which says that the source's position may have.
    package mutating func see(
        _ position: Position,
        end: Int64?,
        mayRewind: Bool = false
    ) -> [HistoryViolation] {
        let key = Reader(process: position.group, topicPartition: position.topicPartition)
        let before = newest.updateValue(position.offset, forKey: key) ?? -1
        if position.offset < before, !mayRewind {
            return Self.violation(position, "and was at \(before)")
        }
        guard let end, position.offset > end else { return [] }
        return Self.violation(position, "which ends at \(end)")
    }

    /// A group that moves in a planned promotion repeats no record.
    package static func checkRepeats(
        _ moved: [Position],
        of source: [Position]
    ) -> [HistoryViolation] {
        source.flatMap { theirs in
            let ours = moved.first {
                $0.group == theirs.group && $0.topicPartition == theirs.topicPartition
            }
            guard ours?.offset ?? -1 < theirs.offset else { return [HistoryViolation]() }
            return violation(theirs, "but moves with \(ours?.offset ?? -1)")
        }
    }

    /// A group that moves skips no record: it has committed as much in the source's history.
    package static func checkSkips(
        _ moved: [Position],
        after events: [HistoryEvent]
    ) -> [HistoryViolation] {
        var highest: [Reader: Int64] = [:]
        func note(_ group: String, _ partition: TopicPartition, _ offset: Int64) {
            let key = Reader(process: group, topicPartition: partition)
            highest[key] = max(offset, highest[key] ?? -1)
        }
        for event in events {
            switch event.what {
            case .commit(_, _, let group, let partition, let offset): note(group, partition, offset)
            case .transaction(.offsets(_, let group, let partition, let consumed)):
                note(group, partition, consumed.upperBound)
            default: continue
            }
        }
        return moved.flatMap { position in
            let most =
                highest[Reader(process: position.group, topicPartition: position.topicPartition)]
                ?? -1
            guard position.offset > most else { return [HistoryViolation]() }
            return violation(position, "and has consumed up to \(most)")
        }
    }
}
