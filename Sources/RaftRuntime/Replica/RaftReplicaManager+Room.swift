import Platform
import Raft
import WriteAheadLog

/// Files of the WAL that are wanted back.
struct LogPressure {
    let below: UInt64
    /// Replicas that may still need a file below; whoever is looked at and needs none leaves.
    var behind: [PartitionReplica]
    var removed: [WALRaftStorage]
    /// Bytes of entries that were written again.
    var moved = 0
    let relieved: (UInt64) -> Void

    var isOver: Bool { behind.isEmpty && removed.isEmpty }
}

/// What the groups of a loop do to make room in the WAL, and without any on the disk.
extension RaftReplicaManager {
    /// Moves everything the groups need out of the files below `file`, then calls `relieved` with
    /// the lowest file still needed.
    ///
    /// A group that starts meanwhile writes into later files.
    package func relieve(below file: UInt64, _ relieved: @escaping (UInt64) -> Void) {
        precondition(loop.isCurrent, "WAL pressure outside the loop")
        let behind = replicas.values.filter { $0.storage.oldestFile < file }
            .sorted { $0.group < $1.group }
        let old = removed.values.filter { $0.oldestFile < file }.sorted { $0.group < $1.group }
        pressures.append(LogPressure(below: file, behind: behind, removed: old, relieved: relieved))
        for storage in old {
            storage.settleDoubt()
            storage.stageState()
        }
        writeRemoved(old)
        for replica in behind {
            if replica.storage.isStateOlder(than: file) {
                replica.storage.stageState()
                markDirty(replica)
            }
            replica.delegate?.releaseWanted(by: replica)
        }
        reportRelief()
    }

    /// Whether files of the log are wanted back that replicas have not let go of yet.
    package var isUnderPressure: Bool { !pressures.isEmpty }

    /// Asks again those that are behind: what they had not applied yet they may have by now.
    package func urgeRelief() {
        for pressure in pressures {
            for replica in pressure.behind where replica.storage.oldestFile < pressure.below {
                replica.delegate?.releaseWanted(by: replica)
            }
        }
        reportRelief()
    }

    /// Call after prefixes were dropped.
    package func reportRelief() {
        guard !pressures.isEmpty else { return }
        var relieved: [LogPressure] = []
        for place in pressures.indices.reversed() {
            let below = pressures[place].below
            while let replica = pressures[place].behind.last,
                replicas[replica.group] !== replica || replica.storage.oldestFile >= below
            {
                pressures[place].behind.removeLast()
            }
            pressures[place].removed.removeAll { storage in
                removed[storage.group] !== storage || storage.oldestFile >= below
            }
            if pressures[place].isOver {
                relieved.append(pressures.remove(at: place))
            } else {
                moveEntries(for: &pressures[place])
            }
        }
        guard !relieved.isEmpty else { return }
        let oldest = min(
            replicas.values.map(\.storage.oldestFile).min() ?? .max,
            removed.values.map(\.oldestFile).min() ?? .max
        )
        for pressure in relieved.reversed() { pressure.relieved(oldest) }
    }

    /// Has entries written again that cannot leave the log, as far as that gains room.
    private func moveEntries(for pressure: inout LogPressure) {
        // At the limit nothing else goes on until they are out of the way; what is left of a full disk
        // is for others.
        let limit = min(
            wal.isOverLimit ? wal.bytesLeftToMove : movableBytes - pressure.moved,
            wal.roomToMove / managerCount
        )
        guard limit > 0 else { return }
        var room = limit
        pressure.behind.last?.moveEntries(outOfFilesBelow: pressure.below, within: &room)
        pressure.moved += limit - room
    }

    /// Whether followers take no entries: what they have applied is made durable elsewhere more slowly
    /// than leaders on other nodes send.
    ///
    /// This node's own clients are held back sooner. Neither condition needs an entry more to end, so
    /// nodes cannot wait for each other.
    var isOverloaded: Bool { wal.isFarOverLimit || isMemoryFull() }

    // MARK: A full disk

    private static let roomNanoseconds = Int64.milliseconds(100)
    /// Of those that waited, so much is written at once: there may be little room yet.
    private static let releasedBytes = 1 << 20

    /// Nothing is to be written that can wait.
    var isShortOfRoom: Bool { wal.isShort }

    /// Looks at the replica again once there is room.
    func waitForRoom(_ replica: PartitionReplica) {
        guard !replica.waitsForRoom else { return }
        replica.waitsForRoom = true
        waitingForRoom.append(replica)
        if waitingForRoom.count == 1 { lookForRoom(after: Self.roomNanoseconds) }
    }

    private func lookForRoom(after delay: Int64) {
        _ = loop.schedule(after: delay) { [weak self] in
            guard let self else { return }
            guard !wal.isShort else { return lookForRoom(after: Self.roomNanoseconds) }
            var (count, bytes) = (0, 0)
            while count < waitingForRoom.count, bytes < Self.releasedBytes {
                let replica = waitingForRoom[count]
                replica.waitsForRoom = false
                bytes += replica.storage.pendingBytes
                markDirty(replica)
                count += 1
            }
            waitingForRoom.removeFirst(count)
            if !waitingForRoom.isEmpty { lookForRoom(after: Self.roomNanoseconds / 10) }
        }
    }
}
