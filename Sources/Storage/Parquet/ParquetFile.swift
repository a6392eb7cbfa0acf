import Bytes

/// A file that this module wrote, which has one row group.
///
///     "PAR1" | the pages of each column | footer | footer length u32 | "PAR1"
package struct ParquetFile: Sendable {
    /// The pages of one column.
    package struct Chunk: Sendable {
        package let column: ParquetColumn
        package let summary: ChunkSummary
        let bytes: ByteSlice

        /// - Throws: If a page is damaged, or the pages differ from the footer's description.
        package func pages() throws(MalformedParquet) -> [ParquetPage] {
            var reader = ByteReader(bytes)
            var pages: [ParquetPage] = []
            var missing = summary.entries
            while reader.remaining > 0, missing >= 0 {
                let page = try ParquetPage.read(from: &reader)
                missing -= page.entries
                pages.append(page)
            }
            guard missing == 0 else {
                throw MalformedParquet("the pages and the footer differ in the number of values")
            }
            return pages
        }
    }

    private static let magic = ByteSlice("PAR1")

    package let schema: ParquetSchema
    package let rows: Int
    /// In the order of the schema's columns.
    package let chunks: [Chunk]

    /// Reads the footer; the pages are verified when they are read.
    package init(_ bytes: ByteSlice) throws(MalformedParquet) {
        let end = bytes.count - 8
        guard end >= 4, bytes.prefix(4) == Self.magic, bytes.dropFirst(end + 4) == Self.magic else {
            throw MalformedParquet("it does not begin and end with PAR1")
        }
        let footerStart = end - Int(bytes.loadBigEndian(at: end, as: UInt32.self).byteSwapped)
        guard footerStart >= 4 else { throw MalformedParquet("its footer is truncated") }
        var reader = ByteReader(bytes[footerStart..<end])
        let footer = try ThriftValue(from: &reader)
        schema = try ParquetSchema(elements: footer[2])
        rows = try footer.count(3, of: "number of rows")
        guard let groups = footer[4]?.items, groups.count == 1,
            let columns = groups[0][1]?.items?.compactMap({ $0[3] }),
            columns.count == schema.columns.count
        else { throw MalformedParquet("it does not have one row group with all columns") }
        var chunks: [Chunk] = []
        var offset = 4
        for (metadata, column) in zip(columns, schema.columns) {
            let summary = try ChunkSummary.read(metadata, column: column)
            let range = offset..<offset + summary.compressedBytes
            guard metadata[9]?.integer == offset, range.upperBound <= footerStart else {
                throw MalformedParquet("a column does not follow the one before it")
            }
            guard column.maxRepetitionLevel > 0 || summary.entries == rows else {
                throw MalformedParquet("a column has \(summary.entries) values for \(rows) rows")
            }
            chunks.append(Chunk(column: column, summary: summary, bytes: bytes[range]))
            offset = range.upperBound
        }
        self.chunks = chunks
    }

    /// Returns a file with the rows of all `files`, in their order and in one row group.
    ///
    /// Pages need no dictionary and begin with a row, so they are copied as they are.
    ///
    /// - Throws: If the schemas differ, a file is damaged, or there are no files or over a million.
    package static func merged(_ files: [ByteSlice]) throws(MalformedParquet) -> ByteSlice {
        guard let first = files.first, files.count <= 1 << 20 else {
            throw MalformedParquet("\(files.count) files cannot be merged")
        }
        let schema = try ParquetFile(first).schema
        var columns = schema.columns.map { _ in ColumnPages() }
        var rows = 0
        for bytes in files {
            let file = try ParquetFile(bytes)
            guard file.schema.encoded == schema.encoded else {
                throw MalformedParquet("the files have different schemas")
            }
            rows += file.rows
            for (index, chunk) in file.chunks.enumerated() {
                _ = try chunk.pages()
                columns[index].append(chunk.bytes, chunk.summary, in: chunk.column)
            }
        }
        return assembled(schema: schema, rows: rows, columns: columns)
    }

    /// Copies the pages and a footer into one allocation.
    static func assembled(schema: ParquetSchema, rows: Int, columns: [ColumnPages]) -> ByteSlice {
        var footer = ThriftWriter(capacity: schema.footerBytes)
        footer.structure { writeFooter(to: &$0, schema: schema, rows: rows, columns: columns) }
        let size = columns.reduce(12 + footer.bytes.count) { $0 + $1.summary.compressedBytes }
        var file = ByteWriter(capacity: size)
        file.write(magic)
        for column in columns {
            for piece in column.pieces { piece.withUnsafeBytes { file.write(contentsOf: $0) } }
        }
        footer.bytes.withUnsafeBytes { file.write(contentsOf: $0) }
        file.write(UInt32(footer.bytes.count).byteSwapped)
        file.write(magic)
        return file.finishContiguous()
    }

    /// Writes the fields of a `FileMetaData`.
    private static func writeFooter(
        to writer: inout ThriftWriter,
        schema: ParquetSchema,
        rows: Int,
        columns: [ColumnPages]
    ) {
        writer.field(1, int32: 1)
        writer.field(2, .list)
        writer.append(encoded: schema.encoded)
        writer.field(3, int64: rows)
        writer.field(4, listOf: .structure, count: 1)
        writer.structure { group in
            var offset = 4
            group.field(1, listOf: .structure, count: columns.count)
            for (pages, column) in zip(columns, schema.columns) {
                group.structure {
                    $0.field(2, int64: 0)
                    $0.field(3) { pages.summary.write(to: &$0, column: column, offset: offset) }
                }
                offset += pages.summary.compressedBytes
            }
            group.field(2, int64: columns.reduce(0) { $0 + $1.summary.uncompressedBytes })
            group.field(3, int64: rows)
            group.field(5, int64: 4)
            group.field(6, int64: offset - 4)
        }
        // The Java reader ignores the bounds of byte arrays unless this text has its usual form.
        writer.field(6, binary: "chronik version 1.0.0 (build 1)".utf8)
        // Readers use the bounds only of columns that state their order.
        writer.field(7, listOf: .structure, count: columns.count)
        for _ in columns { writer.structure { $0.field(1) { _ in } } }
    }
}

/// The encoded pages of one column, before they are copied into a file.
struct ColumnPages {
    private(set) var pieces: [ByteSlice] = []
    private(set) var summary = ChunkSummary()

    mutating func append(_ bytes: ByteSlice, _ added: ChunkSummary, in column: ParquetColumn) {
        pieces.append(bytes)
        summary.add(added, in: column)
    }
}
