import Bytes
import Platform

/// Records which files the log must have, so that a missing oldest or newest one is noticed.
///
/// Batch numbers reveal a missing file only between two others. The file `bounds.new` has one block
/// for each end of the log, which is overwritten in place before the log relies on its content. A
/// block that is missing or fails its CRC is ignored. On disk, least significant byte first:
///
///     block 0: magic, oldest sequence (8 bytes each), CRC-32C (4)
///     block 1: magic, the five fields of ``Tail`` (8 bytes each), CRC-32C (4)
///
/// Release 0.1.0 does not update the file, but deletes every `*.new` when it opens the log, so the
/// bounds are never stale after a downgrade.
struct LogBounds: Equatable {
    /// The newest file in use, as of the last update; later batches may follow in that file only.
    struct Tail: Equatable {
        let sequence: UInt64
        /// The file's durable size.
        let size: Int
        /// Batches are durable up to here.
        let offset: Int
        /// Batches below this number are durable.
        let nextNumber: UInt64
        /// No record has a higher term, including those written since the update.
        let termLimit: UInt64
    }

    fileprivate static let oldestMagic: UInt64 = 0x4C4F_574E_4F52_4843  // "CHRONWOL"
    fileprivate static let tailMagic: UInt64 = 0x4C54_574E_4F52_4843  // "CHRONWTL"

    /// Only files below this sequence were released.
    var oldest: UInt64?
    var tail: Tail?

    /// Reads the intact blocks of the bounds in `directory`.
    static func read(_ files: FileSystem, _ directory: String) throws(FileError) -> LogBounds {
        let path = directory + "/" + FileName.bounds
        guard files.exists(path) else { return LogBounds() }
        let bytes: ByteSlice
        do {
            bytes = try files.readAll(path, limit: 2 * WALBlock.size)
        } catch {
            guard error.reason == .tooLarge || error.reason == .inputOutput else { throw error }
            return LogBounds()
        }
        var bounds = LogBounds(oldest: decode(bytes, magic: oldestMagic, count: 1)?.first)
        if let fields = decode(bytes.dropFirst(WALBlock.size), magic: tailMagic, count: 5),
            fields[0] <= FileHeader.maxSequence, fields[3] <= BatchHeader.maxNumber
        {
            bounds.tail = Tail(
                sequence: fields[0],
                size: Int(clamping: fields[1]),
                offset: Int(clamping: fields[2]),
                nextNumber: fields[3],
                termLimit: fields[4]
            )
        }
        return bounds
    }

    private static func decode(_ block: ByteSlice, magic: UInt64, count: Int) -> [UInt64]? {
        let length = 8 * (count + 1)
        guard block.count >= length + 4, let bytes = block.start,
            bytes.loadLittleEndian(at: 0, as: UInt64.self) == magic,
            bytes.loadLittleEndian(at: length, as: UInt32.self)
                == CRC32C.checksum(UnsafeRawBufferPointer(start: bytes, count: length))
        else { return nil }
        return (1...count).map { bytes.loadLittleEndian(at: 8 * $0, as: UInt64.self) }
    }
}

/// Writes the ``LogBounds``: the preparer updates the oldest file, and the writer the tail.
struct BoundsFile: Sendable {
    private let file: File

    /// Creates or overwrites the file, durably.
    init(_ maker: FileMaker, oldest: UInt64, tail: LogBounds.Tail) throws(FileError) {
        file = try maker.files.open(maker.path(FileName.bounds), .create, direct: true)
        if try file.size() > 2 * WALBlock.size { try file.truncate(to: 2 * WALBlock.size) }
        try write([LogBounds.oldestMagic, oldest], block: 0)
        try record(tail)
        try maker.files.syncDirectory(maker.directory)
    }

    /// Must return before a file below `oldest` is released.
    func record(oldest: UInt64) throws(FileError) {
        try write([LogBounds.oldestMagic, oldest], block: 0)
        try file.sync()
    }

    /// Must return before a batch is written to another file, or with a term above the limit.
    func record(_ tail: LogBounds.Tail) throws(FileError) {
        let fields = [
            LogBounds.tailMagic, tail.sequence, UInt64(tail.size), UInt64(tail.offset),
            tail.nextNumber, tail.termLimit,
        ]
        try write(fields, block: 1)
        try file.sync()
    }

    private func write(_ fields: [UInt64], block index: Int) throws(FileError) {
        let block = AlignedBlock.zeroed(WALBlock.size)
        defer { extendLifetime(block) }
        for (number, field) in fields.enumerated() {
            block.start.storeLittleEndian(field, at: 8 * number)
        }
        let length = 8 * fields.count
        let checksum = CRC32C.checksum(UnsafeRawBufferPointer(start: block.start, count: length))
        block.start.storeLittleEndian(checksum, at: length)
        try file.write(
            UnsafeRawBufferPointer(start: block.start, count: WALBlock.size),
            at: index * WALBlock.size
        )
    }
}
