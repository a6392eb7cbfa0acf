import Bytes
import Parquet

/// The partition of a table that a file's rows belong to.
package enum RowDay: Hashable, Comparable, Sendable {
    /// The rows have no timestamp.
    case none
    /// Days since 1970, in UTC.
    case day(Int32)
    /// The rows are of any days, so the file has no partition.
    case mixed
}

/// A Parquet file, and what a manifest says about it.
package struct RowFile: Sendable {
    package let day: RowDay
    package let bytes: ByteSlice
    package let rows: Int
    /// The rows that have a `kafka_error`.
    package let errorRows: Int
    package let partitions: ClosedRange<Int32>
    package let offsets: ClosedRange<Int64>
    /// In microseconds; `nil` if no row has a timestamp.
    package let timestamps: ClosedRange<Int64>?
    package let rowsWithoutTimestamp: Int
}

/// The file of one day while it is written.
final class DayFile {
    let day: RowDay
    var parquet: ParquetWriter
    private let leafCount: Int
    private var rows = 0
    private var errorRows = 0
    private var rowsWithoutTimestamp = 0
    private var partitions: ClosedRange<Int32>?
    private var offsets: ClosedRange<Int64>?
    private var timestamps: ClosedRange<Int64>?

    init(day: RowDay, schema: ParquetSchema, pageBytes: Int) {
        self.day = day
        parquet = ParquetWriter(schema: schema, pageBytes: pageBytes)
        leafCount = schema.columns.count
    }

    /// Appends a row with the record's fields, except for `kafka_value` and the typed columns.
    func append(_ record: borrowing SourceRecord, partition: Int32, error: String?) {
        rows += 1
        partitions.include(partition)
        offsets.include(record.offset)
        append(partition, to: KafkaColumns.partition)
        append(record.offset, to: KafkaColumns.offset)
        if let timestamp = record.microseconds {
            timestamps.include(timestamp)
            append(timestamp, to: KafkaColumns.timestamp)
        } else {
            rowsWithoutTimestamp += 1
            parquet.appendNull(to: KafkaColumns.timestamp)
        }
        append(record.key, to: KafkaColumns.key)
        appendHeaders(of: record)
        guard var error else { return parquet.appendNull(to: KafkaColumns.error) }
        errorRows += 1
        error.withUTF8 { append(UnsafeRawBufferPointer($0), to: KafkaColumns.error) }
    }

    /// Completes the row with `kafka_value` and the typed columns, which `nil` leaves null.
    func append(value: UnsafeRawBufferPointer?, typed: ShreddedValue?) {
        append(value, to: KafkaColumns.value)
        if let typed { return typed.write(to: &parquet) }
        for leaf in KafkaColumns.leafCount..<leafCount { parquet.appendNull(to: leaf) }
    }

    private func appendHeaders(of record: borrowing SourceRecord) {
        let (keys, values) = (KafkaColumns.headerKey, KafkaColumns.headerValue)
        var repetition: UInt8 = 0
        record.forEachHeader { key, value in
            if key.isUTF8 {
                parquet.append(key, to: keys, repetition: repetition)
            } else {
                var replaced = String(decoding: key, as: UTF8.self)
                replaced.withUTF8 { parquet.append(.init($0), to: keys, repetition: repetition) }
            }
            if let value {
                parquet.append(value, to: values, repetition: repetition)
            } else {
                parquet.appendNull(to: values, definition: 2, repetition: repetition)
            }
            repetition = 1
        }
        guard repetition == 0 else { return }
        parquet.appendNull(to: keys, definition: 1)
        parquet.appendNull(to: values, definition: 1)
    }

    private func append(_ number: some FixedWidthInteger, to leaf: Int) {
        withUnsafeBytes(of: number.littleEndian) { parquet.append($0, to: leaf) }
    }

    private func append(_ bytes: UnsafeRawBufferPointer?, to leaf: Int) {
        if let bytes { parquet.append(bytes, to: leaf) } else { parquet.appendNull(to: leaf) }
    }

    func finish() -> RowFile {
        guard let partitions, let offsets else { preconditionFailure("\(day) has no rows") }
        return RowFile(
            day: day,
            bytes: parquet.finish(rows: rows),
            rows: rows,
            errorRows: errorRows,
            partitions: partitions,
            offsets: offsets,
            timestamps: timestamps,
            rowsWithoutTimestamp: rowsWithoutTimestamp
        )
    }
}

extension Optional {
    fileprivate mutating func include<Bound>(_ value: Bound) where Wrapped == ClosedRange<Bound> {
        self = map { min($0.lowerBound, value)...max($0.upperBound, value) } ?? value...value
    }
}
