import Bytes
import Raft
import WriteAheadLog

/// Consecutive entries that recovery did not keep in memory, to be read on a worker.
struct EntryPage: Sendable {
    let first: LogIndex
    /// The WAL record of each entry.
    let positions: [WALPosition]
    /// The entries whose record is a reference, by rising index.
    let stored: [StoredEntry]
    let storeReader: (any StoredEntryReader)?

    /// Blocks; after an error `payloads` has those that were read before it.
    func read(from wal: GroupCommitWAL, into payloads: inout [ByteSlice]) throws {
        for entry in stored {
            let place = first.distance(to: entry.index)
            try wal.read(Array(positions[payloads.count..<place]), into: &payloads)
            guard let storeReader else { throw EntryStoreMissing(index: entry.index) }
            payloads.append(try storeReader.read(entry))
        }
        try wal.read(Array(positions[payloads.count...]), into: &payloads)
    }
}

/// The WAL refers to an entry store, and the group was started without one.
struct EntryStoreMissing: Error, CustomStringConvertible {
    let index: LogIndex

    var description: String {
        "entry \(index) is stored outside the write-ahead log; start the program that wrote it"
    }
}
