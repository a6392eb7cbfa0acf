import Bytes
import Platform

/// Turns records into the bytes of one batch and writes them, in one write where they fit.
///
/// Each payload is read once by the CRC and once by the copy into the aligned buffer.
struct BatchEncoder: ~Copyable {
    private let buffer = TransferBuffer()
    private let capacity: Int
    private var filled = 0
    private var fileOffset = 0

    init(maxWriteBytes: Int) {
        precondition(maxWriteBytes <= TransferBuffer.capacity, "writes of \(maxWriteBytes) bytes")
        capacity = WALBlock.roundedUp(max(maxWriteBytes, 2 * WALBlock.size))
    }

    /// Writes the batch at `offset` of `file`, and appends each record's position to its part's
    /// `positions`.
    mutating func write(
        _ group: [WALBatch],
        as header: inout BatchHeader,
        to file: WALFile,
        at offset: Int,
        positions: inout [[WALPosition]]
    ) throws(FileError) {
        // A batch in another place than its header names would fail the checks of recovery.
        precondition(
            header.sequence == file.sequence && header.offset == offset,
            "a batch for \(header.sequence):\(header.offset) is written to \(file.sequence):\(offset)"
        )
        fileOffset = offset
        header.encode(into: buffer.start, fileChecksum: file.header.checksum)
        filled = BatchHeader.size
        let seed = header.checksum
        for (part, batch) in group.enumerated() {
            positions[part].reserveCapacity(batch.records.count)
            for record in batch.records {
                positions[part].append(
                    WALPosition(
                        file: file.sequence,
                        offset: fileOffset + filled,
                        length: record.payload.count,
                        seed: seed
                    )
                )
                try append(record, seed: seed, to: file.file)
            }
        }
        let padded = WALBlock.roundedUp(filled)
        (buffer.start + filled).initializeMemory(
            as: UInt8.self,
            repeating: 0,
            count: padded - filled
        )
        filled = padded
        try flush(to: file.file)
    }

    private mutating func append(
        _ record: WALRecord,
        seed: UInt32,
        to file: File
    ) throws(FileError) {
        if record.encodedBytes <= capacity - filled {
            WALRecordHeader.encode(record, seed: seed, into: buffer.start + filled)
            filled += WALRecordHeader.size
            if let source = record.payload.start {
                (buffer.start + filled).copyMemory(
                    from: source,
                    byteCount: record.payload.count
                )
                filled += record.payload.count
            }
            return
        }
        let scratch = AlignedBlock.make(WALRecordHeader.size)
        WALRecordHeader.encode(record, seed: seed, into: scratch.start)
        let header = UnsafeRawBufferPointer(start: scratch.start, count: WALRecordHeader.size)
        try append(header, to: file)
        let payload = record.payload
        try payload.withUnsafeBytes { (bytes) throws(FileError) in try append(bytes, to: file) }
    }

    /// Copies bytes that do not fit, writing the buffer each time it is full.
    private mutating func append(
        _ bytes: UnsafeRawBufferPointer,
        to file: File
    ) throws(FileError) {
        guard let source = bytes.baseAddress else { return }
        var done = 0
        while done < bytes.count {
            if filled == capacity { try flush(to: file) }
            let count = min(bytes.count - done, capacity - filled)
            (buffer.start + filled).copyMemory(from: source + done, byteCount: count)
            filled += count
            done += count
        }
    }

    private mutating func flush(to file: File) throws(FileError) {
        guard filled > 0 else { return }
        try file.write(UnsafeRawBufferPointer(start: buffer.start, count: filled), at: fileOffset)
        fileOffset += filled
        filled = 0
    }
}
