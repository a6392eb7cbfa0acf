import Bytes
package import Platform
import Raft
package import WriteAheadLog

/// The log of a group whose replica cannot be started for now.
extension WALRaftStorage {
    /// Writes all that the WAL has of the group again, so that its old files can go.
    ///
    /// Nobody else may touch the storage meanwhile. What damage may have taken is for the start to
    /// settle: such a log stays where it is, and so does one that there is no room for.
    ///
    /// - Returns: Whether it is durable where it went.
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
        // Where entries were counts until all of them are durable where they go.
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

    /// Bytes of its entries in the WAL.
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
