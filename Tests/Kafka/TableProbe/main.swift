// Lets Python tests drive TableRows and Parquet: one JSON request a line, one JSON response a line.
//
//   {"records": [RECORD], ...}  -> {"commits": [COMMIT], "seconds": the time spent in the writers}
//   {"merge": [BASE64]}         -> {"parquet": BASE64}
// The first request may also have:
//   "schemas": {"ID": SCHEMA}, for values with a prefix; or "latest": SCHEMA and "message": NAME,
//       for values without one; with neither, values stay raw
//   "columns": an earlier COMMIT; "memoryBytes": NUMBER; "days": NUMBER; "mixesDays": BOOL
// A SCHEMA is {"type": "AVRO", "text": "...", "references": [{"name": "...", "schema": SCHEMA}]}.
// A RECORD is {"key": BASE64, "value": BASE64, "timestamp": MS, "headers": [[NAME, BASE64]]}, where
// each member is optional. Records get the offsets from 0 in partition 0.
// A COMMIT is {"schema", "origins", "files": [{"day", "rows", "errorRows", "parquet": BASE64}]}, and
// a day is a number, "none" or "mixed". A refusal is {"error": TEXT}.
import Bytes
import JSONParsing
import KafkaProtocol
import Parquet
import Platform
import Schemas
import TableRows

struct BadRequest: Error {}

func schema(_ json: JSONValue?) throws -> Schema {
    guard let type = SchemaType(rawValue: json?["type"]?.stringValue ?? ""),
        let text = json?["text"]?.stringValue
    else { throw BadRequest() }
    let references = try (json?["references"]?.arrayValue ?? []).map {
        SchemaReference(name: $0["name"]?.stringValue ?? "", schema: try schema($0["schema"]))
    }
    return try Schema(type, text: text, references: references)
}

func bytes(_ json: JSONValue?) -> ByteSlice? {
    json?.stringValue.flatMap { Base64.standard.decode(Array($0.utf8)) }.map { ByteSlice($0) }
}

func batches(of records: [JSONValue]) -> [RecordBatch] {
    stride(from: 0, to: records.count, by: 100).map { first in
        var builder = RecordBatchBuilder(baseTimestamp: 0)
        for record in records[first...].prefix(100) {
            let headers = (record["headers"]?.arrayValue ?? []).compactMap(\.arrayValue)
            builder.append(
                key: bytes(record["key"]),
                value: bytes(record["value"]),
                headers: headers.map { ($0.first?.stringValue ?? "", bytes($0.last)) },
                timestamp: record["timestamp"]?.integerValue
            )
        }
        let batch = builder.finish()
        batch.assign(baseOffset: Offset(Int64(first)), leaderEpoch: LeaderEpoch(0))
        return batch
    }
}

/// Converts the batches, and begins a new commit whenever a writer asks for one.
func commits(
    of batches: [RecordBatch],
    for request: JSONValue
) throws -> [(TableColumns, [RowFile])] {
    var values: RowWriter.Values = request["schemas"] == nil ? .raw : .schemaIDPrefix
    if let latest = request["latest"] {
        values = .latest(.found(try schema(latest)), messageName: request["message"]?.stringValue)
    }
    let limits = RowWriter.Limits(
        memoryBytes: Int(request["memoryBytes"]?.integerValue ?? 64 << 20),
        days: Int(request["days"]?.integerValue ?? 16),
        mixesDays: request["mixesDays"]?.boolValue ?? false
    )
    let columns = try request["columns"].map {
        try TableColumns(schema: $0["schema"] ?? .null, origins: $0["origins"]?.stringValue ?? "")
    }
    var writer = RowWriter(columns: columns ?? .initial, values: values, limits: limits)
    var commits: [(TableColumns, [RowFile])] = []
    for batch in batches {
        var offset = batch.baseOffset.rawValue
        while case (let next, let stop?) = try writer.append(batch, partition: 0, from: offset) {
            offset = next
            guard case .needsSchema(let identifier) = stop else {
                commits.append((writer.columns, writer.finish()))
                writer = RowWriter(columns: writer.columns, values: values, limits: limits)
                continue
            }
            let name = if case .id(let id) = identifier { "\(id)" } else { "" }
            let found = try request["schemas"]?[name].map { SchemaLookup.found(try schema($0)) }
            writer.provide(found ?? .missing(reason: "the schema is unknown"), for: identifier)
        }
    }
    return commits + [(writer.columns, writer.finish())]
}

func json(of file: RowFile) -> JSONValue {
    let day: JSONValue =
        if case .day(let day) = file.day { .integer(day) } else { .string("\(file.day)") }
    return .object([
        "day": day, "rows": .integer(file.rows), "errorRows": .integer(file.errorRows),
        "parquet": .string(Base64.standard.encode(file.bytes.array)),
    ])
}

func respond(to request: JSONValue) throws -> JSONValue {
    if let files = request["merge"]?.arrayValue {
        let merged = try ParquetFile.merged(files.compactMap(bytes))
        return .object(["parquet": .string(Base64.standard.encode(merged.array))])
    }
    let input = batches(of: request["records"]?.arrayValue ?? [])
    let start = ContinuousClock.now
    let made = try commits(of: input, for: request)
    let seconds = (ContinuousClock.now - start) / .seconds(1)
    let described = made.map { columns, files in
        JSONValue.object([
            "schema": columns.schema, "origins": .string(columns.origins),
            "files": .array(files.map(json)),
        ])
    }
    return .object(["commits": .array(described), "seconds": .number(seconds)])
}

while let line = readLine() {
    do {
        print(try respond(to: JSONReader.parse(line[...])).text)
    } catch {
        print(JSONValue.object(["error": .string("\(error)")]).text)
    }
}
