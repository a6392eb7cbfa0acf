import Bytes

/// What a footer says about the pages of one column.
package struct ChunkSummary: Sendable, Equatable {
    private static let zstd = 6

    /// The number of values and nulls.
    package var entries = 0
    package var nulls = 0
    /// Both sizes include the pages' headers.
    package var compressedBytes = 0
    package var uncompressedBytes = 0
    package var bounds = ColumnBounds.empty

    mutating func add(_ other: ChunkSummary, in column: ParquetColumn) {
        entries += other.entries
        nulls += other.nulls
        compressedBytes += other.compressedBytes
        uncompressedBytes += other.uncompressedBytes
        bounds = bounds.union(other.bounds, in: column)
    }

    /// Writes the fields of a `ColumnMetaData`, for pages that begin at `offset`.
    func write(to writer: inout ThriftWriter, column: ParquetColumn, offset: Int) {
        writer.field(1, int32: column.type.code)
        writer.field(2, listOf: .int32, count: 2)
        writer.integer(Encoding.plain)
        writer.integer(Encoding.runLength)
        writer.field(3, listOf: .binary, count: column.path.count)
        for name in column.path { writer.binary(name.utf8) }
        writer.field(4, int32: Self.zstd)
        writer.field(5, int64: entries)
        writer.field(6, int64: uncompressedBytes)
        writer.field(7, int64: compressedBytes)
        writer.field(9, int64: offset)
        writer.field(12) {
            $0.field(3, int64: nulls)
            guard case .range(let min, let max) = bounds else { return }
            $0.field(5, binary: max)
            $0.field(6, binary: min)
            // Byte arrays may be truncated, and zeros may have another sign.
            let isExact = ![.byteArray, .float, .double].contains(column.type)
            $0.field(7, bool: isExact)
            $0.field(8, bool: isExact)
        }
    }

    static func read(
        _ metadata: ThriftValue,
        column: ParquetColumn
    ) throws(MalformedParquet) -> ChunkSummary {
        guard metadata[4]?.integer == zstd, let statistics = metadata[12] else {
            throw MalformedParquet("a column has no statistics, or a codec other than zstd")
        }
        var summary = ChunkSummary(
            entries: try metadata.count(5, of: "number of values"),
            nulls: try statistics.count(3, of: "number of nulls"),
            compressedBytes: try metadata.count(7, of: "column size"),
            uncompressedBytes: try metadata.count(6, of: "column size")
        )
        guard let min = statistics[6]?.bytes, let max = statistics[5]?.bytes else {
            if summary.nulls != summary.entries { summary.bounds = .unknown }
            return summary
        }
        for count in [min.count, max.count]
        where count > ColumnBounds.maxBytes || count != column.type.width ?? count {
            throw MalformedParquet("a column has a bound of \(count) bytes")
        }
        summary.bounds = .range(min: min.array, max: max.array)
        return summary
    }
}
