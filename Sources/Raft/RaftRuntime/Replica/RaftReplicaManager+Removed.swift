import Platform
package import Raft
import WriteAheadLog

/// The tombstones of groups whose replica was removed from this node.
extension RaftReplicaManager {
    /// Keeps the tombstone of a removed replica, across restarts, until the whole group is deleted.
    ///
    /// `written` is called on the loop with whether the tombstone is durable. If it is, the state
    /// machine's data for the group may be deleted.
    package func keepRemoved(
        _ storage: WALRaftStorage,
        written: @escaping @Sendable (_ isDurable: Bool) -> Void = { _ in }
    ) {
        precondition(storage.isRemoved, "group \(storage.group) was not removed")
        removed[storage.group] = storage
        if storage.hasPending { writeRemoved([storage], written) } else { written(true) }
        reclaimBacklog.add(storage)
    }

    /// Records that this node's data for a group is void, and that its next replica joins after
    /// `end`.
    ///
    /// `written` is called as in ``keepRemoved(_:written:)``.
    package func discardReplica(
        of group: UInt64,
        before end: LogPosition,
        written: @escaping @Sendable (_ isDurable: Bool) -> Void
    ) {
        let storage = removed[group] ?? .joining(group: group)
        if storage.hardState.term < end.term {
            storage.hardState = HardState(term: end.term, vote: nil, commit: .zero)
        }
        (storage.earlierEnd, storage.abstention) = (end, nil)
        storage.remove()
        keepRemoved(storage, written: written)
    }

    /// Forgets a removed replica: its group is deleted everywhere, and its number is never used
    /// again.
    package func forgetRemoved(_ group: UInt64) {
        removed[group] = nil
        reclaimBacklog.scheduleAdvance()
    }

    /// Takes the tombstone of a replica that is added again; see ``WALRaftStorage/comeBack(as:)``.
    package func takeRemoved(_ group: UInt64) -> WALRaftStorage? {
        removed.removeValue(forKey: group)
    }

    func writeRemoved(
        _ storages: [WALRaftStorage],
        _ written: @escaping @Sendable (Bool) -> Void = { _ in }
    ) {
        var records: [WALRecord] = []
        var places: [(storage: WALRaftStorage, records: Range<Int>)] = []
        for storage in storages {
            let start = records.count
            let count = storage.takePending(into: &records)
            places.append((storage, start..<start + count))
        }
        if !records.isEmpty { submit(records, of: places, written) }
    }

    private func submit(
        _ records: [WALRecord],
        of places: [(storage: WALRaftStorage, records: Range<Int>)],
        _ written: @escaping @Sendable (Bool) -> Void
    ) {
        wal.submit(
            WALBatch(records: records, loop: loop) { [self] result in
                guard case .success(let positions) = result else { return written(false) }
                for (storage, range) in places {
                    for record in range {
                        storage.recordIsDurable(records[record], at: positions[record])
                    }
                }
                written(true)
                reclaimBacklog.scheduleAdvance()
            }
        )
    }
}
