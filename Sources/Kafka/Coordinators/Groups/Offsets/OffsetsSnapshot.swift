/// A shard's committed offsets at one moment; taking it copies nothing, and any thread may read it.
package struct OffsetsSnapshot: Sendable {
    package struct Entry: Sendable, Equatable {
        package let topic: String
        package let partition: Int32
        package let offset: CommittedOffset
    }

    let table: OffsetTable
    /// Their offsets are in their partitions.
    package var shareGroups: [SavedShareGroup] = []
    /// By group.
    package var fences: [String: SavedFence] = [:]

    /// The groups that have committed offsets, sorted; those of open transactions are left out.
    package var groups: [(id: String, entries: [Entry])] {
        table.groups.keys.sorted().compactMap { id in
            let entries = table.slots(of: id).compactMap { key, slot in
                slot.committed.map {
                    Entry(topic: key.topic, partition: key.partition, offset: $0.offset)
                }
            }
            return entries.isEmpty ? nil : (id, entries)
        }
    }
}

extension GroupCoordinatorShard {
    package var offsetsSnapshot: OffsetsSnapshot {
        var snapshot = offsets.snapshot
        snapshot.shareGroups = shares.savedGroups
        snapshot.fences = history.fences.savedFences
        return snapshot
    }
}
