import KafkaMessages
import KafkaProtocol
import Platform

/// Rewinds the offsets in one partition of `__consumer_offsets` to the ends of logs that lost
/// records.
///
/// A group would otherwise skip the new records that reuse those offsets.
package struct OffsetRewind {
    private var table = OffsetTable()

    package init() {}

    /// Skips unreadable records, from which no coordinator gets an offset either.
    package mutating func replay(_ batch: RecordBatch) {
        guard !batch.isControl else {
            if let marker = TransactionMarker(batch) { _ = table.end(marker) }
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
            case .kept(let change):
                guard case .restore(let name) = change.action else { continue }
                // The returning offsets follow with their original positions, so those of a topic
                // that had the name meanwhile would override them.
                _ = table.extract(name, of: change.group) { !$0.belongs(to: change.topicID) }
            default: continue
            }
        }
    }

    /// The records to append; `ends` has the logs that may be shorter than they were.
    ///
    /// They also override an open transaction's offset beyond the end, whose outcome is not known.
    package func records(
        for ends: [TopicPartition: (topicID: KafkaUUID, end: Offset)]
    ) -> [CoordinatorRecord] {
        table.groups.keys.sorted().flatMap(table.slots).compactMap { key, slot in
            guard let log = ends[TopicPartition(topic: key.topic, partition: key.partition)],
                slot.entries.contains(where: {
                    $0.belongs(to: log.topicID) && $0.offset.offset > log.end
                })
            else { return nil }
            var offset = slot.committed?.offset
            if offset?.offset ?? 0 > log.end {
                offset?.offset = log.end
                offset?.leaderEpoch = -1
            }
            return OffsetStore.record(offset, at: key)
        }
    }
}
