package import Bytes
package import Raft

/// Makes large entries durable outside the WAL, which then holds only a reference to each.
///
/// This saves a write for a state machine that would write the same bytes again anyway. The store
/// runs on its replica's loop:
///
/// 1. The replica offers its staged entries, with ``takes(_:)``.
/// 2. When it can write, the store calls ``PartitionReplica/beginStoreWrite()``.
/// 3. Once the bytes are synced, it calls ``PartitionReplica/endStoreWrite(_:)``.
///
/// A write may overwrite entries that are no longer in the log: it begins only when the record that
/// replaced them is durable, so recovery cannot reach their references. After a restart the store
/// checks its bytes and passes them to ``WALRaftStorage/loadStoredEntries(_:)``.
package protocol EntryStore: AnyObject {
    /// Smaller entries are not counted in an offer.
    var leastEntryBytes: Int { get }

    /// Whether the store will write the waiting entries.
    ///
    /// After `true`, nothing of the replica reaches the WAL until the store calls `endStoreWrite` or
    /// gets `nil` from `beginStoreWrite`. It must do neither within this call. A replica may withdraw
    /// its offer silently, so it may offer again while the store still has it queued.
    func takes(_ offer: EntryOffer) -> Bool
}

/// The sizes of the entries that wait to be written.
package struct EntryOffer: Sendable {
    package let bytes: Int
    package let largestEntryBytes: Int

    package init(bytes: Int, largestEntryBytes: Int) {
        self.bytes = bytes
        self.largestEntryBytes = largestEntryBytes
    }
}

/// An entry whose payload is durable in an ``EntryStore``.
package struct StoredEntry: Sendable {
    package let index: LogIndex
    package let term: Term
    /// The entry's location, in a format that only the store knows.
    package let locator: ByteSlice

    package init(index: LogIndex, term: Term, locator: ByteSlice) {
        self.index = index
        self.term = term
        self.locator = locator
    }
}

/// The payload of a WAL record of kind `entryReference`.
///
///     the length of the entry's payload, u32, most significant byte first | locator
package enum EntryReference {
    package static func encode(length: Int, locator: ByteSlice) -> ByteSlice {
        var writer = ByteWriter(capacity: 4 + locator.count)
        writer.write(UInt32(length))
        writer.write(locator)
        return writer.finishContiguous()
    }

    package static func decode(
        _ payload: ByteSlice
    ) throws(MalformedBytes) -> (length: Int, locator: ByteSlice) {
        var reader = ByteReader(payload)
        let length = try reader.readUInt32()
        return (Int(length), try reader.readSlice(reader.remaining))
    }
}
