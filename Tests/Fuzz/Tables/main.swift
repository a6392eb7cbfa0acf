// An input's first byte selects what the rest is: 0 a Parquet file, 1 stored columns (the schema, a
// line feed and the origins), 2 a record batch, 3 choices of schemas that follow each other, 4 a
// table's metadata file, 5 a manifest list, and 6 the inflated entries of a manifest.
import Bytes
import FuzzDriver
import JSONParsing
import KafkaProtocol
import Parquet
import Platform
import Schemas
import TableRows

@testable import Iceberg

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

let typed = convert(orders) { $0 == .id(1) ? order : nil }

@MainActor
func version(after contents: TableContents, open: Manifest?) -> VersionDraft.Finished {
    var draft = VersionDraft(after: contents, totals: .init(), attempt: 7, at: "s3://b/t")
    let manifests = open.map { [(entry: contents.manifests[0], manifest: $0)] } ?? []
    draft.append(typed.files, with: typed.columns, to: manifests, Upkeep())
    return draft.finish(.append, at: 1_000, Upkeep())
}

var generator = SeededGenerator(seed: 1)
let empty = TableMetadata(at: "s3://b/t", using: &generator)
let first = version(after: TableContents(metadata: empty, manifests: []), open: nil)

/// Whatever was read, the upkeep can judge it, and a version can follow it.
@MainActor
func checkNextVersion(of contents: TableContents, open: Manifest?) {
    _ = Upkeep().manifestsToMerge(in: contents) + Upkeep.manifests(of: contents, before: 0)
    _ = Garbage(head: contents.metadata, base: contents.metadata).verdict(
        on: first.metadataFile.key
    )
    if let open {
        _ = Upkeep().merges(in: open, of: contents) + [Upkeep.files(of: open, before: 0)]
    }
    let objects = version(after: contents, open: open).objects
    let list = try? ManifestFile.list(decoding: objects[objects.count - 2].bytes)
    // Forged counts may add up beyond the limit of a manifest list.
    require(open != nil || list != nil, "the next manifest list cannot be read")
}

@MainActor
func seeds() -> [FuzzProgram.Seed] {
    let (columns, files) = typed
    let choices = (0..<120).map { (index: Int) in UInt8(truncatingIfNeeded: index * index / 3) }
    return [
        ("parquet", [0] + files[0].bytes.array),
        ("columns", [1] + "\(columns.schema.text)\n\(columns.origins)".utf8),
        ("batch", [2] + orders.bytes.array),
        ("evolution", [3] + choices),
        ("metadata", [4] + first.objects[3].bytes.array),
        ("manifest-list", [5] + first.objects[2].bytes.array),
        (
            "manifest",
            [6, 1] + ((try? AvroFile(decoding: first.objects[1].bytes))?.records.array ?? [])
        ),
    ]
}

FuzzProgram.run(seeds: seeds) { bytes in
    var input = FuzzInput(bytes)
    switch input.byte() % 7 {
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
    case 3: checkEvolution(&input)
    case 4:
        guard let metadata = try? TableMetadata(decoding: input.rest()) else { return }
        checkNextVersion(of: TableContents(metadata: metadata, manifests: []), open: nil)
    case 5:
        guard let list = try? ManifestFile.list(decoding: input.rest()) else { return }
        checkNextVersion(
            of: TableContents(metadata: first.contents.metadata, manifests: list),
            open: nil
        )
    default:
        let count = Int(input.byte() % 4)
        let avro = AvroFile(header: [("schema", "{}")], count: count, records: input.rest())
        guard
            let manifest = try? Manifest(decoding: avro.encoded(), of: first.contents.manifests[0])
        else { return }
        checkNextVersion(of: first.contents, open: manifest)
    }
}
