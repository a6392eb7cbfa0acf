package import Bytes
import Platform

/// A cached Raft entry in a journal.
///
/// On disk, least significant byte first, the payload right behind it:
///
///     CRC-32C u32 of the rest and the payload, continuing the file's seed | payload length u32
///     run u64 | index u64 | term u64 | previous term u64 | flushed index u64
package struct JournalRecord: Sendable {
    /// Names consecutive entries of one group; the group's state in the WAL says which run counts.
    package let run: UInt64
    package let index: UInt64
    package let term: UInt64
    package let previousTerm: UInt64
    /// The state machine held the entries through this index durably, so recovery can drop them.
    package let flushedIndex: UInt64
    package var payload: ByteSlice

    static let headerBytes = 48

    package init(
        run: UInt64,
        index: UInt64,
        term: UInt64,
        previousTerm: UInt64,
        flushedIndex: UInt64,
        payload: ByteSlice
    ) {
        (self.run, self.index, self.term) = (run, index, term)
        (self.previousTerm, self.flushedIndex, self.payload) = (previousTerm, flushedIndex, payload)
    }

    package var encodedBytes: Int { Self.headerBytes + payload.count }

    func encodeHeader(into header: UnsafeMutableRawPointer, seed: UInt32) {
        header.storeLittleEndian(UInt32(payload.count), at: 4)
        header.storeLittleEndian(run, at: 8)
        header.storeLittleEndian(index, at: 16)
        header.storeLittleEndian(term, at: 24)
        header.storeLittleEndian(previousTerm, at: 32)
        header.storeLittleEndian(flushedIndex, at: 40)
        header.storeLittleEndian(checksum(header, seed: seed), at: 0)
    }

    /// `nil` unless `bytes` begin with a whole record of the file with this seed.
    init?(decoding bytes: ByteSlice, seed: UInt32) {
        guard bytes.count >= Self.headerBytes, let header = bytes.start else { return nil }
        let length = Int(header.loadLittleEndian(at: 4, as: UInt32.self))
        guard length <= bytes.count - Self.headerBytes else { return nil }
        run = header.loadLittleEndian(at: 8, as: UInt64.self)
        index = header.loadLittleEndian(at: 16, as: UInt64.self)
        term = header.loadLittleEndian(at: 24, as: UInt64.self)
        previousTerm = header.loadLittleEndian(at: 32, as: UInt64.self)
        flushedIndex = header.loadLittleEndian(at: 40, as: UInt64.self)
        payload = bytes.dropFirst(Self.headerBytes).prefix(length)
        guard header.loadLittleEndian(at: 0, as: UInt32.self) == checksum(header, seed: seed) else {
            return nil
        }
    }

    private func checksum(_ header: UnsafeRawPointer, seed: UInt32) -> UInt32 {
        let fields = UnsafeRawBufferPointer(start: header + 4, count: Self.headerBytes - 4)
        let start = CRC32C.checksum(fields, continuing: seed)
        return payload.withUnsafeBytes { CRC32C.checksum($0, continuing: start) }
    }
}

/// The bytes before and after the records of a journal's file.
///
/// Each write overwrites the closing stamp and ends with a new one. So a bad record with a stamp
/// after it is damage, and one without is a write that a kill interrupted.
struct JournalStamp: BinaryCodable {
    let journal: UInt64
    let sequence: UInt64
    /// The file is at least this long, unless it was truncated.
    let allocatedBytes: UInt64

    static let size = 28
    static let layout = Layout(Self.init, \.journal, \.sequence, \.allocatedBytes).checksummed

    /// Keeps the old records of a reused file, and a client's bytes, from passing for records.
    var seed: UInt32 { UInt32(truncatingIfNeeded: journal &+ sequence) }
}

/// Which files a journal has, and when they can be trusted; rewritten in place.
struct JournalHead: BinaryCodable {
    /// The head's own `File.cacheIdentity()` when the journal began.
    let cacheIdentity: String?
    var firstSequence: UInt64
    var nextSequence: UInt64
    /// The files are synced and get no more records, so they no longer depend on the page cache.
    var isSealed: Bool

    static let layout = Layout(
        Self.init,
        \.cacheIdentity,
        \.firstSequence,
        \.nextSequence,
        \.isSealed
    ).checksummed

    func write(to file: File) throws(FileError) {
        try file.write(gathering: [Self.layout.encode(self)], at: 0)
    }
}
