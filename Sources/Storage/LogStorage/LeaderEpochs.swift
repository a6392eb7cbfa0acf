import KafkaProtocol
import Platform

/// At which offset each leader epoch began (KIP-101).
package struct LeaderEpochs: Sendable, Equatable {
    package struct Entry: Sendable, Equatable {
        package let epoch: LeaderEpoch
        package let startOffset: Offset
    }

    /// The entries, with ascending epochs and offsets.
    package private(set) var entries: [Entry] = []

    package init() {}

    package var latest: LeaderEpoch { entries.last?.epoch ?? .none }

    /// The epoch of the record at an offset of the log.
    package func epoch(at offset: Offset) -> LeaderEpoch {
        entries.last { $0.startOffset <= offset }?.epoch ?? .none
    }

    /// The epoch of the record at an offset, and all offsets that have it.
    func span(at offset: Offset) -> (epoch: LeaderEpoch, offsets: Range<Offset>) {
        let later = (entries.lastIndex { $0.startOffset <= offset } ?? -1) + 1
        let end = later < entries.count ? entries[later].startOffset : Offset(.max)
        guard later > 0 else { return (.none, Offset(.min)..<end) }
        return (entries[later - 1].epoch, entries[later - 1].startOffset..<max(end, offset))
    }

    package mutating func append(_ epoch: LeaderEpoch, startingAt offset: Offset) {
        if let last = entries.last {
            guard epoch > last.epoch else { return }
            // An epoch without a record is not kept.
            if last.startOffset == offset { entries.removeLast() }
        }
        entries.append(Entry(epoch: epoch, startOffset: offset))
    }

    /// Forgets the epochs that ended below `offset`, and keeps the one that contains it.
    package mutating func truncate(before offset: Offset) {
        guard let index = entries.lastIndex(where: { $0.startOffset <= offset }), index > 0 else {
            return
        }
        entries.removeFirst(index)
    }

    /// The largest epoch with records that is not above `epoch`, and where the next one begins, as
    /// OffsetForLeaderEpoch returns them.
    ///
    /// | `epoch` | result |
    /// |---|---|
    /// | above the leader's epoch `current`, or none | (-1, -1), which a client treats as a truncation |
    /// | before all that have records | itself, and where the first of them begins |
    /// | after all that have records | the last of them, and the log's end |
    package func endOffset(
        of epoch: LeaderEpoch,
        current: LeaderEpoch,
        logEnd: Offset
    ) -> (epoch: LeaderEpoch, end: Offset) {
        guard epoch > .none, epoch <= max(current, latest) else { return (.none, Offset(-1)) }
        if epoch == current { return (epoch, logEnd) }
        let later = entries.firstIndex { $0.epoch > epoch } ?? entries.count
        return (
            later > 0 ? entries[later - 1].epoch : epoch,
            later < entries.count ? entries[later].startOffset : logEnd
        )
    }
}

extension PartitionLog {
    /// Where a client's log diverges from this one (KIP-595); `nil` if it does not.
    package func divergence(
        offset: Offset,
        epoch: LeaderEpoch,
        current: LeaderEpoch
    ) -> (epoch: LeaderEpoch, endOffset: Offset)? {
        let known = visibleEpochs.endOffset(of: epoch, current: current, logEnd: logEndOffset)
        guard known.epoch != .none else { return nil }
        if known.epoch < epoch || known.end < offset { return (known.epoch, known.end) }
        return nil
    }
}
