import Bytes
import Compression

/// Builds one file in memory, from rows that the caller has split into columns.
///
/// A row has at least one entry in every column, and the first of them has repetition level 0.
/// Buffers grow with the data, and nothing is allocated for each row.
package struct ParquetWriter {
    /// The most that a value or a null adds to ``bufferedBytes``, besides the value's own bytes.
    package static let entryBytes = 6

    private let schema: ParquetSchema
    private let pageBytes: Int
    private var buffers: [PageBuffer]
    private var columns: [ColumnPages]
    private let fixedMemoryBytes: Int
    /// The compressed pages, and what it takes to keep each of them.
    private var pageMemoryBytes = 0

    /// The levels and values that are not yet compressed.
    package private(set) var bufferedBytes = 0

    /// A column is compressed at the first row that begins after it has `pageBytes`.
    package init(schema: ParquetSchema, pageBytes: Int) {
        self.schema = schema
        self.pageBytes = pageBytes
        buffers = schema.columns.map(PageBuffer.init)
        columns = schema.columns.map { _ in ColumnPages() }
        fixedMemoryBytes = Self.memoryBytes(ofEmptyFileWith: schema)
    }

    /// The most memory that this file takes until ``finish(rows:)`` has returned, with its copy.
    ///
    /// Compressing a page and writing a footer take more for a moment, which files can share:
    /// ``scratchBytes(schema:pageBytes:rowBytes:)``.
    package var memoryBytes: Int {
        fixedMemoryBytes + pageMemoryBytes + Self.memoryBytes(buffering: bufferedBytes)
    }

    /// Buffers double when they grow, pages are copied once, and allocators round up by a quarter.
    package static func memoryBytes(buffering count: Int) -> Int { count * 5 / 2 }

    /// Each column has its state, its smallest buffers or its last page, and its bounds.
    package static func memoryBytes(ofEmptyFileWith schema: ParquetSchema) -> Int {
        schema.columns.count * 480 + schema.footerBytes
    }

    /// The larger of zstd's context with a page's three copies, and of a footer.
    ///
    /// A page exceeds `pageBytes` by up to the largest row, which has `rowBytes`.
    package static func scratchBytes(schema: ParquetSchema, pageBytes: Int, rowBytes: Int) -> Int {
        let largestPage = pageBytes + rowBytes
        // The context has hash tables, and buffers for a block of at most 128 KiB.
        let tables = min(32 * largestPage, compression(of: pageBytes).tableBytes)
        let context = tables + 4 * min(largestPage, 128 << 10) + (32 << 10)
        return max(context + 4 * largestPage, schema.footerBytes)
    }

    /// Without dictionaries, only zstd finds repeated values; it finds more with larger tables.
    private static func compression(of pageBytes: Int) -> (level: Int32, tableBytes: Int) {
        switch pageBytes {
        case ..<(128 << 10): (1, 192 << 10)
        case ..<(512 << 10): (3, 768 << 10)
        default: (6, 3 << 20)
        }
    }

    /// Appends a value in its column's ``PhysicalType``, without a length; text must be UTF-8.
    package mutating func append(
        _ value: UnsafeRawBufferPointer,
        to column: Int,
        repetition: UInt8 = 0
    ) {
        change(column, repetition: repetition) { $0.append(value, repetition: repetition) }
    }

    /// Appends a null or an empty list, below `definition` optional or repeated fields that exist.
    package mutating func appendNull(to column: Int, definition: UInt8 = 0, repetition: UInt8 = 0) {
        change(column, repetition: repetition) {
            $0.appendNull(definition: definition, repetition: repetition)
        }
    }

    @inline(__always)
    private mutating func change(
        _ column: Int,
        repetition: UInt8,
        _ body: (inout PageBuffer) -> Void
    ) {
        if repetition == 0, buffers[column].byteCount >= pageBytes { compress(column) }
        bufferedBytes -= buffers[column].byteCount
        body(&buffers[column])
        bufferedBytes += buffers[column].byteCount
    }

    /// Compresses the columns that buffer at least `count` bytes; call it only between rows.
    package mutating func compressColumns(ofAtLeast count: Int) {
        for column in buffers.indices where buffers[column].byteCount >= max(count, 1) {
            compress(column)
        }
    }

    private mutating func compress(_ index: Int) {
        let column = schema.columns[index]
        let compressor = Compressor(.zstd, level: Self.compression(of: pageBytes).level)
        let page = buffers[index].page(of: column, compressor: compressor)
        columns[index].append(page.bytes, page.summary, in: column)
        bufferedBytes -= buffers[index].byteCount
        pageMemoryBytes += page.bytes.count * 9 / 4 + 128
        buffers[index] = PageBuffer(column)
    }

    /// Returns the file, which must have at least one row.
    package mutating func finish(rows: Int) -> ByteSlice {
        compressColumns(ofAtLeast: 1)
        for (pages, column) in zip(columns, schema.columns) where column.maxRepetitionLevel == 0 {
            let entries = pages.summary.entries
            precondition(entries == rows, "\(column.path) has \(entries) values for \(rows) rows")
        }
        return ParquetFile.assembled(schema: schema, rows: rows, columns: columns)
    }
}
