import KafkaProtocol
import Parquet
import Platform
import Schemas

/// Converts record batches into the Parquet files of one commit, with a file for each day.
///
/// No record stops a table, and no byte is dropped: `kafka_value` has a value's bytes unless the
/// typed columns hold all of it, and `kafka_error` says what a column could not hold.
package final class RowWriter: @unchecked Sendable {
    // Unchecked: one thread at a time uses a writer.

    package enum Values: Sendable {
        /// Values stay bytes.
        case raw
        /// A value names its schema in its first bytes, or in the header `__value_schema_id`.
        case schemaIDPrefix
        /// All values have this schema, and neither a prefix nor Protobuf's message indexes.
        case latest(SchemaLookup, messageName: String?)
    }

    package struct Limits: Sendable {
        /// All memory of the writer, with the files that it returns.
        ///
        /// So that a table always advances, the first row may exceed it, and so may a decompressed
        /// batch of more than a quarter of it, and a parsed schema of more than an eighth.
        package var memoryBytes: Int
        /// The most files.
        package var days: Int
        /// Whether the last file takes the rows of all further days.
        package var mixesDays: Bool

        package init(memoryBytes: Int, days: Int, mixesDays: Bool) {
            self.memoryBytes = memoryBytes
            self.days = days
            self.mixesDays = mixesDays
        }
    }

    /// Why a record was not appended; all but the first need a commit and a new writer.
    package enum Stop: Sendable, Equatable {
        /// Call ``RowWriter/provide(_:for:)``, and append the rest of the batch.
        case needsSchema(SchemaIdentifier)
        case isFull
        case tooManyDays
        case changesColumns
    }

    private let limits: Limits
    private let decoder = RecordDecoder()
    private var cursor: BatchCursor?
    private var converter: ValueConverter
    private var files: [DayFile] = []
    /// Fixed by the first row.
    private var schema: ParquetSchema?
    private var pageBytes = 0
    private var columnsBytes = 0
    /// The largest so far, since the decoder keeps its buffer.
    private var decompressedBytes = 0
    private var largestRowBytes = 0

    package private(set) var rows = 0

    /// Evolves only until the first row is appended; later only its origins change.
    package var columns: TableColumns { converter.columns }

    package init(columns: TableColumns, values: Values, limits: Limits) {
        self.limits = limits
        converter = ValueConverter(
            columns: columns,
            values: values,
            maxParsedBytes: limits.memoryBytes / 8
        )
    }

    /// The most memory that the writer takes until ``finish()`` has returned.
    package var memoryBytes: Int { memoryBytes(withRowOf: 0) }

    /// Appends the batch's records from `offset` on; `next` is the first that was not appended.
    ///
    /// The caller has checked the CRC, and leaves out control batches and aborted ones.
    ///
    /// - Throws: If a record is malformed; no record of the batch is appended then.
    package func append(
        _ batch: RecordBatch,
        partition: Int32,
        from offset: Int64
    ) throws(InvalidBatch) -> (next: Int64, stop: Stop?) {
        let resumed = cursor.take().flatMap { $0.passed <= offset && $0.batch == batch ? $0 : nil }
        var current = if let resumed { resumed } else { try BatchCursor(batch, decoder: decoder) }
        decompressedBytes = max(decompressedBytes, current.decompressedBytes)
        let stopped = current.advance { record -> Stop? in
            guard record.offset >= offset else { return nil }
            let stop = append(record, partition: partition)
            return stop == .isFull && freeMemory() ? append(record, partition: partition) : stop
        }
        guard let stopped else { return (batch.nextOffset.rawValue, nil) }
        cursor = current
        return (stopped.offset, stopped.result)
    }

    package func provide(_ lookup: SchemaLookup, for identifier: SchemaIdentifier) {
        converter.provide(lookup, for: identifier)
    }

    /// Returns the files, sorted by day; all have the schema of ``columns``.
    package func finish() -> [RowFile] {
        cursor = nil
        var finished: [RowFile] = []
        while let file = files.popLast() { finished.append(file.finish()) }
        return finished.sorted { $0.day < $1.day }
    }

    private func append(_ record: borrowing SourceRecord, partition: Int32) -> Stop? {
        guard let day = fileDay(for: record.day) else { return .tooManyDays }
        let existing = files.first { $0.day == day }
        let freeBytes = rows == 0 ? nil : max(limits.memoryBytes - memoryBytes, 0)
        var (error, value, isTyped) = (record.error, record.value, false)
        switch converter.convert(record, freeBytes: freeBytes) {
        case .stop(let stop): return stop
        case .untyped(let reason): if let reason { error.add(reason) }
        case .typed(let reason):
            isTyped = true
            if let reason { error.add(reason) } else { value = nil }
        }
        let schema = self.schema ?? fixSchema()
        var rowBytes = record.byteCount + (value?.count ?? 0) + (error?.utf8.count ?? 0)
        rowBytes += isTyped ? converter.shredded.byteCount : 2 * schema.columns.count
        let fileBytes = existing == nil ? ParquetWriter.memoryBytes(ofEmptyFileWith: schema) : 0
        guard rows == 0 || memoryBytes(withRowOf: rowBytes) + fileBytes <= limits.memoryBytes else {
            return .isFull
        }
        let file = existing ?? DayFile(day: day, schema: schema, pageBytes: pageBytes)
        if existing == nil { files.append(file) }
        file.append(record, partition: partition, error: error)
        file.append(value: value, typed: isTyped ? converter.shredded : nil)
        largestRowBytes = max(largestRowBytes, rowBytes)
        rows += 1
        return nil
    }

    /// The day of the file that takes a row of `day`; `nil` if that would be a file too many.
    private func fileDay(for day: RowDay) -> RowDay? {
        if files.contains(where: { $0.day == day }) { return day }
        if limits.mixesDays { return files.count < limits.days - 1 ? day : .mixed }
        return files.count < max(limits.days, 1) ? day : nil
    }

    private func fixSchema() -> ParquetSchema {
        let schema = ParquetSchema(columns.fields)
        self.schema = schema
        // Many columns share the memory, so large pages would only reserve more of it for zstd.
        let share = limits.memoryBytes / max(64, schema.columns.count / 4)
        pageBytes = min(max(share, 8 << 10), 1 << 20)
        // The fields, their origins, and the paths and footer elements of the Parquet schema.
        columnsBytes = 256 * schema.columns.count + 3 * columns.size.textBytes
        return schema
    }

    private func memoryBytes(withRowOf rowBytes: Int) -> Int {
        guard let schema else { return converter.memoryBytes }
        let largest = max(largestRowBytes, rowBytes)
        var bytes = ParquetWriter.scratchBytes(
            schema: schema,
            pageBytes: pageBytes,
            rowBytes: largest
        )
        bytes +=
            columnsBytes + converter.memoryBytes + ParquetWriter.memoryBytes(buffering: rowBytes)
        bytes += min(decompressedBytes, limits.memoryBytes / 4)
        for file in files { bytes += file.parquet.memoryBytes }
        return bytes
    }

    /// Compresses what is buffered, unless that is too little to be worth the small pages.
    private func freeMemory() -> Bool {
        let buffered = files.reduce(0) { $0 + $1.parquet.bufferedBytes }
        guard buffered >= limits.memoryBytes / 32 else { return false }
        converter.releaseBuffers()
        for file in files { file.parquet.compressColumns(ofAtLeast: 256) }
        return true
    }
}
