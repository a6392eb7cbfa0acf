import KafkaMessages
import KafkaProtocol
import Platform

/// Rewinds the positions in one partition of `__consumer_offsets` to the ends of logs that lost
/// records; also those that an undo would bring back.
///
/// A group would otherwise skip the new records that reuse those offsets.
package struct OffsetRewind {
    /// A log that may be shorter than it was.
    package typealias Log = (topicID: KafkaUUID, end: Offset)
    /// Returns a share group's state without the offsets from the given one on.
    package typealias Truncation = (SavedDelivery, Offset) -> SavedDelivery

    private let logs: [TopicPartition: Log]
    /// A deleted topic is stored under another name than its offsets have.
    private let ends: [PartitionID: Offset]
    private var table = OffsetTable()
    private var kept = KeptOffsetTable()
    /// By number.
    private var acts: [Int64: PositionAct] = [:]

    package init(to logs: [TopicPartition: Log]) {
        self.logs = logs
        let ends = logs.map { (PartitionID(topic: $1.topicID, index: $0.partition), $1.end) }
        self.ends = Dictionary(ends, uniquingKeysWith: min)
    }

    /// Skips unreadable records, from which no coordinator gets an offset either.
    package mutating func replay(_ batch: RecordBatch) {
        guard !batch.isControl else {
            if let marker = TransactionMarker(batch) { _ = (table.end(marker), kept.end(marker)) }
            return
        }
        for record in (try? batch.records()) ?? [] {
            guard let key = record.key else { continue }
            let stored = CoordinatorRecord(key: key, value: record.value, headers: record.headers)
            switch try? GroupRecords.decode(stored) {
            case .offset(let group, let topic, let partition, let offset):
                let entryKey = OffsetTable.Key(group: group, topic: topic, partition: partition)
                guard let offset else {
                    table.remove(entryKey)
                    continue
                }
                let position = stored.originalPosition ?? record.offset
                let entry = OffsetTable.Entry(offset: offset, position: position)
                if batch.isTransactional {
                    table.stage(entry, at: entryKey, by: batch.producerID)
                } else {
                    table.commit(entry, at: entryKey)
                }
            case .kept(let change): kept.replay(change, live: &table)
            case .act(_, let number, let part):
                acts[number] = part?.adding(to: acts[number], offsets: table)
            default: continue
            }
        }
    }

    /// The records to append.
    ///
    /// They also override an open transaction's offset beyond the end, whose outcome is not known.
    package func records(truncating truncate: Truncation) -> [CoordinatorRecord] {
        liveRecords + keptRecords
            + acts.sorted { $0.key < $1.key }.flatMap { records(of: $1, truncate) }
    }

    private var liveRecords: [CoordinatorRecord] {
        table.groups.keys.sorted().flatMap(table.slots).compactMap { key, slot in
            func end(_ offset: CommittedOffset) -> Offset {
                let named = logs[TopicPartition(topic: key.topic, partition: key.partition)]
                let id = offset.topicID == .zero ? named?.topicID : offset.topicID
                return id.flatMap { ends[PartitionID(topic: $0, index: key.partition)] } ?? .max
            }
            guard slot.entries.contains(where: { $0.offset.offset > end($0.offset) }) else {
                return nil
            }
            let offset = slot.committed.map { $0.offset.limited(to: end($0.offset)) }
            return OffsetStore.record(offset, at: key)
        }
    }

    private var keptRecords: [CoordinatorRecord] {
        var changes: [KeptOffsetChange] = []
        for (id, status) in kept.statuses.sortedByTopic {
            for group in kept.groups(in: id) {
                for (index, slot) in kept.slots(of: group, in: id).sorted(by: { $0.key < $1.key }) {
                    guard let end = ends[PartitionID(topic: id, index: index)],
                        slot.entries.contains(where: { $0.offset.offset > end })
                    else { continue }
                    let offset = slot.committed?.offset.limited(to: end) ?? OvertakenOffsets.absent
                    changes.append(
                        KeptOffsetChange(
                            group: group,
                            topicID: id,
                            action: .replacing(slot, of: index, with: offset, act: status.act)
                        )
                    )
                }
            }
        }
        return changes.map(\.record)
    }

    private func records(of act: PositionAct, _ truncate: Truncation) -> [CoordinatorRecord] {
        var part = act
        part.positions = [:]
        for (partition, position) in act.positions {
            guard let end = ends[partition.id] else { continue }
            let limited: PositionAct.Position =
                switch position {
                case .offset(let offset): .offset(offset.limited(to: end))
                case .delivery(let state): .delivery(truncate(state, end))
                case .absent, .awaited, .current: position
                }
            if limited != position { part.positions[partition] = limited }
        }
        return part.positions.isEmpty ? [] : part.records
    }
}

extension CommittedOffset {
    fileprivate func limited(to end: Offset) -> CommittedOffset {
        var limited = self
        if offset > end { (limited.offset, limited.leaderEpoch) = (end, -1) }
        return limited
    }
}
