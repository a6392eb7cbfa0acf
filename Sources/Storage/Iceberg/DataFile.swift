import Bytes
import Platform
import TableRows

/// What a manifest records of the rows in a Parquet file.
///
/// It has bounds only for the partition, the offset and the timestamp, so an entry's size does not
/// depend on the schema. The file's own footer has those of the other columns.
package struct RowStatistics: Sendable, Equatable {
    package let day: RowDay
    package private(set) var rows: Int64
    package private(set) var errorRows: Int64
    private(set) var rowsWithoutTimestamp: Int64
    /// By column id.
    private(set) var bounds: [Int32: ClosedRange<Int64>]

    /// Microseconds; `nil` if no row has a timestamp.
    package var newestTimestamp: Int64? { bounds[Column.timestamp]?.upperBound }

    /// For a file that has the rows of both.
    package func adding(_ other: Self) -> Self {
        var sum = self
        sum.rows += other.rows
        sum.errorRows += other.errorRows
        sum.rowsWithoutTimestamp += other.rowsWithoutTimestamp
        sum.bounds.merge(other.bounds) {
            min($0.lowerBound, $1.lowerBound)...max($0.upperBound, $1.upperBound)
        }
        return sum
    }
}

extension RowStatistics {
    package init(_ file: RowFile) {
        let partitions = Int64(file.partitions.lowerBound)...Int64(file.partitions.upperBound)
        var bounds = [Column.partition: partitions, Column.offset: file.offsets]
        bounds[Column.timestamp] = file.timestamps
        self.init(
            day: file.day,
            rows: Int64(file.rows),
            errorRows: Int64(file.errorRows),
            rowsWithoutTimestamp: Int64(file.rowsWithoutTimestamp),
            bounds: bounds
        )
    }
}

/// The ids of the columns that ``TableColumns/initial`` has, and manifests refer to.
enum Column {
    static let partition: Int32 = 1
    static let offset: Int32 = 2
    static let timestamp: Int32 = 3
    static let error: Int32 = 7
}

/// A Parquet file of a table.
package struct DataFile: Sendable, Equatable {
    /// The raw values are Iceberg's.
    enum Status: Int64 { case existing, added, deleted }

    package let file: TableFile
    package let byteCount: Int64
    package let statistics: RowStatistics

    /// Relative to the table's folder.
    package var key: String {
        let folder =
            switch statistics.day {
            case .none: "undated"
            case .mixed: "mixed"
            case .day(..<0): "before-1970"
            case .day(let day):
                String(UTCText.iso8601(milliseconds: Int64(day) * 86_400_000).prefix(10))
            }
        return "data/\(folder)/\(file.name)"
    }

    var spec: PartitionSpec { PartitionSpec(for: statistics.day) }

    /// The Avro schema of a manifest's entries.
    static func entrySchema(_ spec: PartitionSpec) -> String {
        typealias Text = AvroSchemaText
        let date = #"{"type":"int","logicalType":"date"}"#
        let day = Text.field(PartitionSpec.fieldID, PartitionSpec.fieldName, date, optional: true)
        let file = [
            Text.field(134, "content", "int"), Text.field(100, "file_path", "string"),
            Text.field(101, "file_format", "string"),
            Text.field(102, "partition", Text.record("r102", spec == .byDay ? [day] : [])),
            Text.field(103, "record_count", "long"), Text.field(104, "file_size_in_bytes", "long"),
            Text.columnMap(109, "value_counts", keyID: 119, of: "long"),
            Text.columnMap(110, "null_value_counts", keyID: 121, of: "long"),
            Text.columnMap(125, "lower_bounds", keyID: 126, of: "bytes"),
            Text.columnMap(128, "upper_bounds", keyID: 129, of: "bytes"),
        ]
        return Text.record(
            "manifest_entry",
            [
                Text.field(0, "status", "int"),
                Text.field(1, "snapshot_id", "long", optional: true),
                Text.field(3, "sequence_number", "long", optional: true),
                Text.field(4, "file_sequence_number", "long", optional: true),
                Text.field(2, "data_file", Text.record("r2", file)),
            ]
        )
    }

    /// Writes a manifest's entry; `snapshot` is the one that has added or deleted the file.
    func write(as status: Status, by snapshot: Int64, at location: String, to out: inout ByteWriter)
    {
        out.writeVarlong(status.rawValue)
        for number in [snapshot, file.version, file.version] {
            out.writeAvro(isPresent: true)
            out.writeVarlong(number)
        }
        out.writeVarlong(0)
        out.writeAvro(location + "/" + key)
        out.writeAvro("PARQUET")
        switch statistics.day {
        case .mixed: break
        case .none: out.writeAvro(isPresent: false)
        case .day(let day):
            out.writeAvro(isPresent: true)
            out.writeVarint(day)
        }
        let rows = statistics.rows
        out.writeVarlong(rows)
        out.writeVarlong(byteCount)
        let nulls = [
            (Column.partition, 0), (Column.offset, 0),
            (Column.timestamp, statistics.rowsWithoutTimestamp),
            (Column.error, rows - statistics.errorRows),
        ]
        for counts in [nulls.map { ($0.0, rows) }, nulls] {
            out.writeAvro(isPresent: true)
            out.writeAvro(counts) { count, out in
                out.writeVarint(count.0)
                out.writeVarlong(count.1)
            }
        }
        for end in [\ClosedRange<Int64>.lowerBound, \.upperBound] {
            out.writeAvro(isPresent: true)
            out.writeAvro(statistics.bounds.sorted { $0.key < $1.key }) { column, out in
                out.writeVarint(column.key)
                if column.key == Column.partition {
                    out.writeAvro(bound: Int32(clamping: column.value[keyPath: end]))
                } else {
                    out.writeAvro(bound: column.value[keyPath: end])
                }
            }
        }
    }

    /// Reads a manifest's entry; `nil` for one that is deleted.
    static func read(
        _ spec: PartitionSpec,
        from reader: inout ByteReader
    ) throws(MalformedBytes) -> DataFile? {
        let status = try reader.readVarlong()
        // The file's name has the three optional numbers, and the content is always data.
        for _ in 0..<7 { _ = try reader.readVarlong() }
        let file = try reader.readTableFile(.data)
        _ = try reader.readAvroBytes()
        var day = RowDay.mixed
        if spec == .byDay {
            day = try reader.readAvroIsPresent() ? .day(reader.readVarint()) : .none
        }
        let (rows, byteCount) = (try reader.readAvroCount(), try reader.readAvroCount())
        var maps: [[Int32: Int64]] = []
        for isBound in [false, false, true, true] {
            _ = try reader.readAvroIsPresent()
            let pairs = try reader.readAvroList { reader throws(MalformedBytes) in
                (
                    try reader.readVarint(),
                    try isBound ? reader.readAvroBound() : reader.readAvroCount()
                )
            }
            maps.append(Dictionary(pairs) { first, _ in first })
        }
        var bounds: [Int32: ClosedRange<Int64>] = [:]
        for (column, lower) in maps[2] {
            bounds[column] = lower...max(lower, maps[3][column] ?? .max)
        }
        let statistics = RowStatistics(
            day: day,
            rows: rows,
            errorRows: rows - (maps[1][Column.error] ?? rows),
            rowsWithoutTimestamp: maps[1][Column.timestamp] ?? 0,
            bounds: bounds
        )
        guard status != Status.deleted.rawValue else { return nil }
        return DataFile(file: file, byteCount: byteCount, statistics: statistics)
    }
}

/// How the files of a manifest are partitioned; the raw value is Iceberg's id of the spec.
package enum PartitionSpec: Int32, Sendable {
    case byDay
    /// For rows whose timestamps span more days than a commit writes.
    case unpartitioned

    package init(for day: RowDay) { self = day == .mixed ? .unpartitioned : .byDay }

    static let fieldID = 1_000
    static let fieldName = "kafka_timestamp_day"

    var fields: JSONValue {
        let day = JSONValue.object([
            "name": .string(Self.fieldName), "transform": .string("day"),
            "source-id": .integer(Column.timestamp), "field-id": .integer(Self.fieldID),
        ])
        return .array(self == .byDay ? [day] : [])
    }
}
