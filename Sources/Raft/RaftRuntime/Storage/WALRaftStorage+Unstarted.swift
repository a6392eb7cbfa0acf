import Bytes
package import Platform
import Raft
package import WriteAheadLog

/// The log of a group whose replica cannot be started for now.
extension WALRaftStorage {
    /// Rewrites all of the group's WAL records, so that its old files can be released.
    ///
    /// Nothing else may use the storage meanwhile. A log that may be damaged is not moved, because
    /// only a start can settle that. Neither is a log for which there is no free space.
    ///
    /// - Returns: Whether the rewritten records are durable.
    package func writeAgain(
        in wal: GroupCommitWAL,
        on loop: EventLoop,
        reader: Worker
    ) async -> Bool {
        guard !isInDoubt, window.indices.allSatisfy({ window[$0].position != nil }),
            neededBytes <= min(wal.bytesLeftToMove, wal.freeSpaceForMoves)
        else { return false }
        stageState()
        var written = await Self.write(takeStaged(), in: wal, on: loop)
        var index = firstIndex
        // The old positions stay in use until all entries are durable at their new ones.
        while written != nil, index <= lastIndex {
            guard wal.freeSpaceForMoves > 0 else { return false }
            let page = await readPage(from: index, in: wal, reader: reader)
            guard !page.isEmpty else { return false }
            let positions = await Self.write(page, in: wal, on: loop)
            written = positions.flatMap { new in written.map { $0 + new } }
            index = index + page.count
        }
        guard let written else { return false }
        for (record, position) in written { recordIsDurable(record, at: position) }
        CoverageMark.entriesMoved.hit()
        return true
    }

    /// The size of the group's entries in the WAL.
    package var neededBytes: Int {
        window.indices.reduce(0) { $0 + (window[$1].position?.length ?? 0) }
    }

    private typealias Written = [(record: WALRecord, position: WALPosition)]

    private static let pageBytes = 4 << 20

    /// The records of the entries from `first` on; empty when they cannot be read.
    private func readPage(
        from first: LogIndex,
        in wal: GroupCommitWAL,
        reader: Worker
    ) async -> [WALRecord] {
        var places: [WALPosition] = []
        var (index, bytes) = (first, 0)
        while index <= lastIndex, bytes < Self.pageBytes, let place = window[index].position {
            places.append(place)
            bytes += place.length
            index = index + 1
        }
        let wanted = places
        let payloads = await reader.run { try? wal.read(wanted) }
        return (payloads ?? []).enumerated().map { place, payload in
            let slot = window[first + place]
            return WALRecord(
                group: group,
                kind: slot.recordKind,
                term: slot.term.rawValue,
                index: (first + place).rawValue,
                payload: slot.residence == .wal ? payload : ByteSlice(slot.payload)
            )
        }
    }

    private static func write(
        _ records: [WALRecord],
        in wal: GroupCommitWAL,
        on loop: EventLoop
    ) async -> Written? {
        await withUnsafeContinuation { continuation in
            wal.submit(
                WALBatch(records: records, loop: loop) { result in
                    let positions = try? result.get()
                    continuation.resume(returning: positions.map { Array(zip(records, $0)) })
                }
            )
        }
    }
}
