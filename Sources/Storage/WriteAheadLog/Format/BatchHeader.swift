import Platform

/// The header of the batch that one group commit wrote.
///
/// A batch starts at a multiple of 4 KiB and is atomic: it is in the log only if its header and all
/// its records are intact. Its header records how far the log was durable when it was written. So a
/// bad batch is damage if a later header records it as durable, and otherwise may be part of a torn
/// tail.
///
/// On disk, least significant byte first:
///
///     offset  bytes  field
///          0      4  magic
///          4      4  CRC-32C of bytes 8..<56, continuing the file header's CRC
///          8      8  file sequence
///         16      8  batch number: one more than the batch before, across files
///         24      8  incarnation: drawn each time the log is opened
///         32      4  length of header and records, without padding
///         36      4  record count
///         40      4  where in the file the batch starts
///         44      4  overlap: how many batches before it were not known to be durable
///         48      8  the highest term of any record so far, in this batch or before it
///         56         records, then zeros up to a multiple of 4 KiB
///
/// The checksums form a chain: file header, batch header, record. So bytes from an earlier use of
/// the file, or from an earlier torn batch at the same position, are never mistaken for part of
/// another batch. Nor is a payload that imitates a batch, because no client knows the file's salt.
/// A batch that the disk wrote to the wrong position fails its check there. The highest term bounds
/// the terms in which a replica that lost earlier records may have voted or acknowledged entries.
///
/// Releases before 0.4.0 write an overlap of 0, and treat any other header as torn. The first two
/// batches of a file, and the first of an incarnation, have an overlap of 0.
struct BatchHeader: Equatable {
    static let size = 56
    static let magic: UInt32 = 0x3142_5743  // "CWB1"
    /// A plausibility limit, like ``FileHeader/maxSequence``.
    static let maxNumber = UInt64.max >> 1

    let sequence: UInt64
    let number: UInt64
    let incarnation: UInt64
    let offset: Int
    /// The length of the header and the records, without the padding.
    let length: Int
    let count: Int
    let highestTerm: UInt64
    var overlap: Int
    /// The header's CRC, which the CRC of each record continues.
    private(set) var checksum: UInt32 = 0

    init(
        sequence: UInt64,
        number: UInt64,
        incarnation: UInt64,
        offset: Int,
        length: Int,
        count: Int,
        highestTerm: UInt64,
        overlap: Int = 0
    ) {
        self.sequence = sequence
        self.number = number
        self.incarnation = incarnation
        self.offset = offset
        self.length = length
        self.count = count
        self.highestTerm = highestTerm
        self.overlap = overlap
    }

    /// Writes the header, completing its checksum.
    mutating func encode(into bytes: UnsafeMutableRawPointer, fileChecksum: UInt32) {
        bytes.storeLittleEndian(Self.magic, at: 0)
        bytes.storeLittleEndian(sequence, at: 8)
        bytes.storeLittleEndian(number, at: 16)
        bytes.storeLittleEndian(incarnation, at: 24)
        bytes.storeLittleEndian(UInt32(length), at: 32)
        bytes.storeLittleEndian(UInt32(count), at: 36)
        bytes.storeLittleEndian(UInt32(offset), at: 40)
        bytes.storeLittleEndian(UInt32(overlap), at: 44)
        bytes.storeLittleEndian(highestTerm, at: 48)
        checksum = Self.checksum(of: UnsafeRawPointer(bytes), fileChecksum: fileChecksum)
        bytes.storeLittleEndian(checksum, at: 4)
    }

    /// Reads ``size`` bytes; `nil` unless they are a batch header for this file and offset.
    init?(decoding bytes: UnsafeRawPointer, of file: FileHeader, at offset: Int) {
        guard bytes.loadLittleEndian(at: 0, as: UInt32.self) == Self.magic,
            bytes.loadLittleEndian(at: 8, as: UInt64.self) == file.sequence,
            Int(bytes.loadLittleEndian(at: 40, as: UInt32.self)) == offset
        else { return nil }
        let stored = bytes.loadLittleEndian(at: 4, as: UInt32.self)
        guard stored == Self.checksum(of: bytes, fileChecksum: file.checksum) else { return nil }
        sequence = file.sequence
        self.offset = offset
        number = bytes.loadLittleEndian(at: 16, as: UInt64.self)
        incarnation = bytes.loadLittleEndian(at: 24, as: UInt64.self)
        length = Int(bytes.loadLittleEndian(at: 32, as: UInt32.self))
        count = Int(bytes.loadLittleEndian(at: 36, as: UInt32.self))
        highestTerm = bytes.loadLittleEndian(at: 48, as: UInt64.self)
        overlap = Int(bytes.loadLittleEndian(at: 44, as: UInt32.self))
        checksum = stored
        guard number <= Self.maxNumber, UInt64(overlap) <= number, length >= Self.size,
            count <= (length - Self.size) / WALRecordHeader.size
        else { return nil }
    }

    private static func checksum(of bytes: UnsafeRawPointer, fileChecksum: UInt32) -> UInt32 {
        CRC32C.checksum(
            UnsafeRawBufferPointer(start: bytes + 8, count: size - 8),
            continuing: fileChecksum
        )
    }

    /// The batches with lower numbers were durable before this one was written.
    var durableBelow: UInt64 { number - UInt64(overlap) }

    /// The distance from the start of this batch to the next.
    var paddedLength: Int { WALBlock.roundedUp(length) }
}

/// The unit in which the log is laid out: direct I/O's alignment.
enum WALBlock {
    static let size = FileSystem.directAlignment

    static func roundedUp(_ n: Int) -> Int { (n + size - 1) & ~(size - 1) }
    static func roundedDown(_ n: Int) -> Int { n & ~(size - 1) }
}
