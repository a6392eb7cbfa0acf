import Bytes
import Raft
import WriteAheadLog

/// Consecutive entries that recovery did not keep in memory, to be read on a worker.
struct EntryPage: Sendable {
    let first: LogIndex
    /// The WAL record of each entry.
    let positions: [WALPosition]
    /// The first entry of which the WAL has only a reference.
    let firstStored: LogIndex?

    /// Reads the entries and blocks; after an error, `payloads` has those that were read before it.
    func read(from wal: GroupCommitWAL, into payloads: inout [ByteSlice]) throws {
        let count = firstStored.map(first.distance(to:)) ?? positions.count
        try wal.read(Array(positions[..<count]), into: &payloads)
        if let firstStored { throw EntryStoreMissing(index: firstStored) }
    }
}

/// The WAL refers to an entry store, and the group was started without one.
struct EntryStoreMissing: Error, CustomStringConvertible {
    let index: LogIndex

    var description: String {
        "entry \(index) is stored outside the write-ahead log; start the program that wrote it"
    }
}
