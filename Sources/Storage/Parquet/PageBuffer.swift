import Bytes
import Compression

/// The levels and values of one column that are not yet in a page.
struct PageBuffer {
    private let width: Int?
    private let maxDefinitionLevel: UInt8
    private let maxRepetitionLevel: UInt8
    /// One byte for each entry.
    private var definitionLevels: [UInt8] = []
    private var repetitionLevels: [UInt8] = []
    /// In the PLAIN encoding, except that a Boolean takes a byte.
    private var values: [UInt8] = []
    private var nulls = 0

    init(_ column: ParquetColumn) {
        width = column.type.width
        maxDefinitionLevel = column.maxDefinitionLevel
        maxRepetitionLevel = column.maxRepetitionLevel
    }

    var byteCount: Int { definitionLevels.count + repetitionLevels.count + values.count }

    mutating func appendNull(definition: UInt8, repetition: UInt8) {
        precondition(definition < maxDefinitionLevel, "a null at level \(definition)")
        definitionLevels.append(definition)
        if maxRepetitionLevel > 0 { repetitionLevels.append(repetition) }
        nulls += 1
    }

    mutating func append(_ value: UnsafeRawBufferPointer, repetition: UInt8) {
        definitionLevels.append(maxDefinitionLevel)
        if maxRepetitionLevel > 0 { repetitionLevels.append(repetition) }
        if let width {
            precondition(value.count == width, "\(value.count) bytes in a column of \(width)")
        } else {
            withUnsafeBytes(of: UInt32(value.count).littleEndian) { values += $0 }
        }
        values += value
    }

    /// Compresses the entries into a data page of version 1, and describes it.
    func page(
        of column: ParquetColumn,
        compressor: Compressor
    ) -> (bytes: ByteSlice, summary: ChunkSummary) {
        var body: [UInt8] = []
        body.reserveCapacity(byteCount + 32)
        body.appendLevels(repetitionLevels, max: maxRepetitionLevel)
        body.appendLevels(definitionLevels, max: maxDefinitionLevel)
        if column.type == .boolean {
            body.appendBitPacked(values[...], width: 1)
        } else {
            body += values
        }
        let page = ParquetPage(
            entries: definitionLevels.count,
            uncompressedBytes: body.count,
            compressed: body.withUnsafeBytes(compressor.compress)
        )
        let bytes = page.encoded
        let summary = ChunkSummary(
            entries: page.entries,
            nulls: nulls,
            compressedBytes: bytes.count,
            uncompressedBytes: bytes.count - page.compressed.count + body.count,
            bounds: values.withUnsafeBytes { ColumnBounds(of: $0, in: column) }
        )
        return (bytes, summary)
    }
}

extension [UInt8] {
    /// Appends a length, and the levels in the hybrid of run-length encoding and bit packing.
    fileprivate mutating func appendLevels(_ levels: [UInt8], max: UInt8) {
        guard max > 0 else { return }
        let start = count
        self += [0, 0, 0, 0]
        // Packed levels come in groups of eight, so a run can begin only after a whole group.
        var (packedStart, position) = (0, 0)
        func pack(upTo end: Int) {
            guard end > packedStart else { return }
            appendVarint((end - packedStart + 7) / 8 * 2 + 1)
            appendBitPacked(levels[packedStart..<end], width: 8 - max.leadingZeroBitCount)
        }
        while position < levels.count {
            let level = levels[position]
            let end = levels[position...].firstIndex { $0 != level } ?? levels.count
            guard end - position >= 16 || end == levels.count else {
                position += 8
                continue
            }
            pack(upTo: position)
            appendVarint((end - position) * 2)
            append(level)
            (packedStart, position) = (end, end)
        }
        pack(upTo: levels.count)
        let length = UInt32(count - start - 4)
        withUnsafeMutableBytes {
            $0.storeBytes(of: length.littleEndian, toByteOffset: start, as: UInt32.self)
        }
    }

    /// Appends groups of eight numbers, the first in the lowest bits; zeros fill the last group.
    fileprivate mutating func appendBitPacked(_ numbers: ArraySlice<UInt8>, width: Int) {
        for start in stride(from: numbers.startIndex, to: numbers.endIndex, by: 8) {
            var group: UInt64 = 0
            for index in start..<Swift.min(start + 8, numbers.endIndex) {
                group |= UInt64(numbers[index]) << ((index - start) * width)
            }
            for byte in 0..<width { append(UInt8(truncatingIfNeeded: group >> (8 * byte))) }
        }
    }
}
