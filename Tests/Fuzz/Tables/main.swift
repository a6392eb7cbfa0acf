// An input's first byte selects what the rest is: 0 a Parquet file, 1 stored columns (the schema, a
// line feed and the origins), 2 a record batch, and 3 choices of schemas that follow each other.
import Bytes
import FuzzDriver
import JSONParsing
import KafkaProtocol
import Parquet
import Platform
import Schemas
import TableRows

func checkMerge(of bytes: ByteSlice) {
    guard let file = try? ParquetFile(bytes), let merged = try? ParquetFile.merged([bytes, bytes])
    else { return }
    // A footer's counts have a limit, which forged ones pass when they are doubled.
    guard let twice = try? ParquetFile(merged) else { return }
    require(twice.rows == 2 * file.rows, "\(file.rows) rows became \(twice.rows)")
    require(twice.chunks.allSatisfy { (try? $0.pages()) != nil }, "a merged page is damaged")
}

/// Converts a batch, checks that no record is lost, and returns the last columns and all files.
func convert(
    _ batch: RecordBatch,
    columns: TableColumns = .initial,
    schema: (SchemaIdentifier) -> Schema?
) -> (columns: TableColumns, files: [RowFile]) {
    let limits = RowWriter.Limits(memoryBytes: 2 << 20, days: 2, mixesDays: false)
    var writer = RowWriter(columns: columns, values: .schemaIDPrefix, limits: limits)
    var (offset, files) = (batch.baseOffset.rawValue, [RowFile]())
    while true {
        guard let (next, stop) = try? writer.append(batch, partition: 0, from: offset) else {
            require(writer.rows == 0 && files.isEmpty, "a malformed batch has rows")
            return (columns, [])
        }
        offset = next
        if case .needsSchema(let identifier) = stop {
            let lookup = schema(identifier).map(SchemaLookup.found) ?? .missing(reason: "unknown")
            writer.provide(lookup, for: identifier)
            continue
        }
        require(stop == nil || writer.rows > 0, "an empty writer stops")
        files += writer.finish()
        guard stop != nil else { break }
        writer = RowWriter(columns: writer.columns, values: .schemaIDPrefix, limits: limits)
    }
    require(files.reduce(0) { $0 + $1.rows } == batch.recordCount, "a record has no row")
    for file in files {
        require((try? ParquetFile.merged([file.bytes])) == file.bytes, "a file is not its merge")
    }
    let last = writer.columns
    let restored = try? TableColumns(schema: last.schema, origins: last.origins)
    require(restored == last, "\(last.schema.text) is not restored")
    return (last, files)
}

/// A batch with a value of each id; zeros are a null, an empty list, or zero for the types here.
func batch(ids: [Int32], payload: [UInt8]) -> RecordBatch {
    var builder = RecordBatchBuilder(baseTimestamp: 0)
    for id in ids {
        let value = ByteSlice(SchemaIdentifier.id(id).bytes + payload)
        builder.append(key: value, value: value, headers: [("h", nil), ("i", value)])
    }
    return builder.finish()
}

/// An Avro type from few names and types, so that schemas often meet in the same columns.
func avroType(_ input: inout FuzzInput, depth: Int, records: inout Int) -> String {
    let leaves = ["int", "long", "float", "double", "string", "boolean"]
    let choice = depth == 0 ? 9 : Int(input.byte()) % (depth < 4 ? 10 : leaves.count)
    guard choice >= leaves.count else { return "\"\(leaves[choice])\"" }
    guard choice >= 8 else {
        let start = choice == 6 ? #"{"type":"array","items":"# : #"{"type":"map","values":"#
        return start + avroType(&input, depth: depth + 1, records: &records) + "}"
    }
    records += 1
    let name = depth == 0 ? "Root\(input.byte() % 2)" : "R\(records)"
    let names = ["a", "A", "b", "a_2", "kafka_key", "null"]
    let first = Int(input.byte())
    let fields = (0...Int(input.byte() % 3)).map { index in
        let alias = Int(input.byte() % 12)
        let aliases = alias < names.count ? "\"\(names[alias])\"" : ""
        let type = avroType(&input, depth: depth + 1, records: &records)
        return #"{"name":"\#(names[(first + index) % 6])","aliases":[\#(aliases)],"type":\#(type)}"#
    }
    return #"{"type":"record","name":"\#(name)","fields":[\#(fields.joined(separator: ","))]}"#
}

/// Schemas that take turns must soon stop changing the table.
func checkEvolution(_ input: inout FuzzInput) {
    let schemas = (0..<4).map { _ in
        var records = 0
        return try? Schema(.avro, text: avroType(&input, depth: 0, records: &records))
    }
    let turns = batch(ids: [1, 0, 3, 2], payload: input.rest().array)
    var columns = TableColumns.initial
    for _ in 0..<8 {
        let before = columns.schemaID
        columns =
            convert(turns, columns: columns) { id in
                schemas.indices.first { id == .id(Int32($0)) }.flatMap { schemas[$0] }
            }.columns
        if columns.schemaID == before { return }
    }
    finding("the columns keep changing: \(columns.schema.text)")
}

let order = try Schema(
    .avro,
    text: """
        {"type": "record", "name": "Order", "fields": [{"name": "id", "aliases": ["n"], "type": "int"},
         {"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 20}},
         {"name": "tags", "type": {"type": "map", "values": {"type": "array", "items": "boolean"}}}]}
        """
)
let orders = batch(ids: [1, 2, 1], payload: [2, 2, 7, 2, 2, 97, 4, 1, 0, 0, 0])

@MainActor
func seeds() -> [FuzzProgram.Seed] {
    let (columns, files) = convert(orders) { $0 == .id(1) ? order : nil }
    let choices = (0..<120).map { (index: Int) in UInt8(truncatingIfNeeded: index * index / 3) }
    return [
        ("parquet", [0] + files[0].bytes.array),
        ("columns", [1] + "\(columns.schema.text)\n\(columns.origins)".utf8),
        ("batch", [2] + orders.bytes.array),
        ("evolution", [3] + choices),
    ]
}

FuzzProgram.run(seeds: seeds) { bytes in
    var input = FuzzInput(bytes)
    switch input.byte() % 4 {
    case 0: checkMerge(of: input.rest())
    case 1:
        let lines = String(decoding: input.rest().array, as: UTF8.self).split(separator: "\n")
        guard lines.count == 2, let schema = try? JSONReader.parse(lines[0]),
            let columns = try? TableColumns(schema: schema, origins: String(lines[1]))
        else { return }
        _ = convert(orders, columns: columns) { _ in order }
    case 2:
        guard let batch = try? RecordBatch.framed(input.rest()) else { return }
        _ = convert(batch) { $0 == .id(1) ? order : nil }
    default: checkEvolution(&input)
    }
}
