import Bytes
import Compression
import JSONParsing
import KafkaProtocol
import Parquet
import Platform
import Schemas
import TableRows
import TestSupport
import Testing

/// Drives writers as a node does, and keeps what they wrote.
struct Table {
    var values = RowWriter.Values.schemaIDPrefix
    var limits = RowWriter.Limits(memoryBytes: 16 << 20, days: 16, mixesDays: false)
    var schemas: [SchemaIdentifier: Schema] = [:]
    private(set) var columns = TableColumns.initial
    private(set) var commits: [[RowFile]] = []
    private(set) var stops: [RowWriter.Stop] = []
    /// The most that a writer of more than one row said it needs.
    private(set) var memoryBytes = 0

    /// The typed columns, as `name:type`.
    var layout: String { Self.layout(of: columns.schema["fields"]?.arrayValue?.dropFirst(7) ?? []) }

    private static func layout(of fields: ArraySlice<JSONValue>) -> String {
        func text(_ type: JSONValue?) -> String {
            if let fields = type?["fields"]?.arrayValue { return "{\(layout(of: fields[...]))}" }
            if let element = type?["element"] { return "[\(text(element))]" }
            if let key = type?["key"] { return "[\(text(key)):\(text(type?["value"]))]" }
            return type?.stringValue ?? ""
        }
        let named = fields.map { "\($0["name"]?.stringValue ?? ""):\(text($0["type"]))" }
        return named.joined(separator: " ")
    }

    /// Commits the batch, in as many commits as it needs, and restores the columns after each.
    mutating func append(_ batch: RecordBatch) throws {
        var offset = batch.baseOffset.rawValue
        var writer = RowWriter(columns: columns, values: values, limits: limits)
        while true {
            let (next, stop) = try writer.append(batch, partition: 3, from: offset)
            offset = next
            if case .needsSchema(let id) = stop {
                writer.provide(
                    schemas[id].map { .found($0) } ?? .missing(reason: "unknown"),
                    for: id
                )
                continue
            }
            if writer.rows > 1 { memoryBytes = max(memoryBytes, writer.memoryBytes) }
            try #require(writer.rows > 0)
            commits.append(writer.finish())
            let schema = try JSONReader.parse(writer.columns.schema.text[...])
            columns = try TableColumns(schema: schema, origins: writer.columns.origins)
            expectEqual(columns, writer.columns)
            guard let stop else { return expectEqual(next, batch.nextOffset.rawValue) }
            stops.append(stop)
            writer = RowWriter(columns: columns, values: values, limits: limits)
        }
    }

    /// Registers a schema, and returns a value of it with its prefix.
    mutating func value(
        _ json: String,
        id: Int32,
        _ type: SchemaType = .avro,
        _ text: String
    ) throws -> [UInt8] {
        let schema = try Schema(type, text: text)
        schemas[.id(id)] = schema
        return SchemaIdentifier.id(id).bytes + (try schema.encode(json: Array(json.utf8)))
    }

    mutating func append(_ values: [UInt8]?...) throws { try append(batch(values)) }

    /// The entries of a column in the last commit.
    func entries(_ path: String) throws -> [Entry] {
        try (commits.last ?? []).flatMap { file in
            let chunks = try ParquetFile(file.bytes).chunks
            return try Entry.all(
                in: unwrap(chunks.first { $0.column.path.joined(separator: ".") == path })
            )
        }
    }

    func bytes(_ path: String) throws -> [[UInt8]?] { try entries(path).map(\.value) }
    func texts(_ path: String) throws -> [String?] { try entries(path).map(\.text) }
    func numbers(_ path: String) throws -> [Int64?] { try entries(path).map(\.number) }
}

func batch(_ values: [[UInt8]?], timestamp: (Int) -> Int64 = { _ in 0 }) -> RecordBatch {
    var builder = RecordBatchBuilder(baseTimestamp: 0)
    for (index, value) in values.enumerated() {
        builder.append(key: nil, value: value.map { ByteSlice($0) }, timestamp: timestamp(index))
    }
    return builder.finish()
}

/// An Avro record; a field is `name:type`, or `name/alias:type`.
func record(_ fields: String..., named name: String = "R") -> String { record(fields, named: name) }

func record(_ fields: [String], named name: String = "R") -> String {
    let members = fields.map { field in
        let parts = field.split(separator: ":", maxSplits: 1)
        let names = parts[0].split(separator: "/").map { "\"\($0)\"" }
        let type = parts[1].first?.isLetter == true ? "\"\(parts[1])\"" : String(parts[1])
        return #"{"name":\#(names[0]),"aliases":[\#(names.dropFirst().joined())],"type":\#(type)}"#
    }
    return #"{"type":"record","name":"\#(name)","fields":[\#(members.joined(separator: ","))]}"#
}

func array(_ items: String) -> String { #"{"type":"array","items":\#(items)}"# }

/// A value or a null of a column, decoded from its pages.
struct Entry {
    let repetition: Int
    let definition: Int
    let value: [UInt8]?

    var text: String? { value.map { String(decoding: $0, as: UTF8.self) } }

    var number: Int64? {
        value?.withUnsafeBytes {
            $0.count == 4
                ? Int64($0.loadUnaligned(as: Int32.self)) : $0.loadUnaligned(as: Int64.self)
        }
    }

    /// For columns that are not Boolean.
    static func all(in chunk: ParquetFile.Chunk) throws -> [Entry] {
        let column = chunk.column
        return try chunk.pages().flatMap { page in
            let body = ByteStorage(capacity: page.uncompressedBytes)
            let output = UnsafeMutableRawBufferPointer(start: body.start, count: body.capacity)
            let count = try page.compressed.withUnsafeBytes {
                try Decompressor().decompress($0, as: .zstd, into: output)
            }
            var reader = ByteReader(body.slice(0..<count))
            let repetitions = try levels(
                &reader,
                max: column.maxRepetitionLevel,
                count: page.entries
            )
            let definitions = try levels(
                &reader,
                max: column.maxDefinitionLevel,
                count: page.entries
            )
            let entries = try zip(repetitions, definitions).map { repetition, definition in
                var value: [UInt8]?
                if definition == column.maxDefinitionLevel {
                    let width = try column.type.width ?? Int(reader.readUInt32().byteSwapped)
                    value = try reader.readSlice(width).array
                }
                return Entry(repetition: repetition, definition: definition, value: value)
            }
            expectEqual(reader.remaining, 0)
            return entries
        }
    }

    private static func levels(_ page: inout ByteReader, max: UInt8, count: Int) throws -> [Int] {
        guard max > 0 else { return Array(repeating: 0, count: count) }
        let length = Int(try page.readUInt32().byteSwapped)
        var reader = ByteReader(try page.readSlice(length))
        let width = 8 - max.leadingZeroBitCount
        var levels: [Int] = []
        while reader.remaining > 0 {
            let header = Int(try reader.readUnsignedVarint())
            guard header & 1 == 1 else {
                levels += repeatElement(Int(try reader.readInt8()), count: header / 2)
                continue
            }
            for _ in 0..<header / 2 {
                let group = try reader.readSlice(width).array.reversed().reduce(0) {
                    $0 << 8 | Int($1)
                }
                for index in 0..<8 { levels.append(group >> (index * width) % (1 << width)) }
            }
        }
        return Array(levels.prefix(count))
    }
}
