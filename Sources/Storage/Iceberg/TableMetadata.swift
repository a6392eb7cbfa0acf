import Bytes
import JSONParsing
import Platform
import TableRows

/// A snapshot; each version of a table adds exactly one, whose sequence number is the version.
package struct Snapshot: Sendable {
    /// The raw values are Iceberg's; readers that follow a table take only the appends.
    package enum Operation: String, Sendable { case append, replace, delete }

    /// Its manifest list, whose name has the snapshot's id, version and schema.
    package let list: TableFile
    let parent: Int64?
    package let milliseconds: Int64
    let summary: JSONValue

    var operation: Operation? { summary["operation"]?.stringValue.flatMap(Operation.init) }

    fileprivate func json(at location: String) -> JSONValue {
        var members: [(name: String, value: JSONValue)] = [
            ("sequence-number", .integer(list.version)), ("snapshot-id", .integer(list.attempt)),
            ("timestamp-ms", .integer(milliseconds)), ("summary", summary),
            ("manifest-list", .string(location + "/" + list.key)),
            ("schema-id", .integer(list.schemaID)),
        ]
        if let parent { members.append(("parent-snapshot-id", .integer(parent))) }
        return .object(members)
    }
}

/// An Iceberg metadata file of format version 2.
package struct TableMetadata: Sendable {
    package static let maxBytes = 16 << 20
    /// Beyond this size of their schemas, fewer snapshots are listed.
    private static let maxSchemaBytes = 512 << 10
    private static let originsProperty = "chronik.column-origins"

    let uuid: String
    package internal(set) var location: String
    package internal(set) var columns = TableColumns.initial
    /// The JSON of the listed snapshots' schemas, by id.
    private var schemas: [Int32: String] = [:]
    /// Oldest first, without gaps between their versions.
    package private(set) var snapshots: [Snapshot] = []

    /// A table before its first version.
    package init(at location: String, using generator: inout some RandomNumberGenerator) {
        var bytes = (0..<16).map { _ in UInt8.random(in: 0...255, using: &generator) }
        (bytes[6], bytes[8]) = (bytes[6] & 0x0f | 0x40, bytes[8] & 0x3f | 0x80)
        uuid = [0..<4, 4..<6, 6..<8, 8..<10, 10..<16].map { Array(bytes[$0]).hexadecimal }
            .joined(separator: "-")
        self.location = location
    }

    package init(decoding bytes: ByteSlice) throws(MalformedTable) {
        func need<Value>(_ value: Value?, _ name: String) throws(MalformedTable) -> Value {
            guard let value else { throw MalformedTable("the metadata has no valid \(name)") }
            return value
        }
        let text = bytes.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
        let json = try need(try? JSONReader.parse(text[...]), "JSON")
        uuid = try need(json["table-uuid"]?.stringValue, "table-uuid")
        location = try need(json["location"]?.stringValue, "location")
        let origins = try need(json["properties"]?[Self.originsProperty]?.stringValue, "properties")
        let all = try need(json["schemas"]?.arrayValue, "schemas")
        columns = try need(
            all.last.flatMap { try? TableColumns(schema: $0, origins: origins) },
            "schema"
        )
        for schema in all {
            let id = try need(schema["schema-id"]?.integerValue, "schema-id")
            schemas[Int32(clamping: id)] = schema.text
        }
        for snapshot in try need(json["snapshots"]?.arrayValue, "snapshots") {
            let list = snapshot["manifest-list"]?.stringValue.flatMap(TableFile.init(path:))
            snapshots.append(
                Snapshot(
                    list: try need(list, "manifest-list"),
                    parent: snapshot["parent-snapshot-id"]?.integerValue,
                    milliseconds: try need(snapshot["timestamp-ms"]?.integerValue, "timestamp-ms"),
                    summary: try need(snapshot["summary"], "summary")
                )
            )
        }
        _ = try need(snapshots.last, "snapshot")
    }

    /// The number of snapshots that precede the last deletion before that time.
    ///
    /// They name dropped files, which an idle table would otherwise keep for ever.
    package func snapshots(outdatedBy milliseconds: Int64) -> Int {
        snapshots.lastIndex { $0.operation == .delete && $0.milliseconds <= milliseconds } ?? 0
    }

    /// Adds the next snapshot, and lists at most `limit`.
    mutating func append(_ snapshot: Snapshot, keeping limit: Int) {
        schemas[snapshot.list.schemaID] = columns.schema.text
        var (kept, used, bytes) = ([Snapshot](), [Int32: String](), 0)
        for each in (snapshots + [snapshot]).suffix(max(1, limit)).reversed() {
            if case let id = each.list.schemaID, used[id] == nil, let schema = schemas[id] {
                bytes += schema.utf8.count
                guard kept.isEmpty || bytes <= Self.maxSchemaBytes else { break }
                used[id] = schema
            }
            kept.append(each)
        }
        (snapshots, schemas) = (kept.reversed(), used)
    }

    /// `head` is the last snapshot.
    func encoded(head: Snapshot) -> ByteSlice {
        let id = JSONValue.integer(head.list.attempt)
        let specs = [PartitionSpec.byDay, .unpartitioned].map {
            JSONValue.object(["spec-id": .integer($0.rawValue), "fields": $0.fields])
        }
        let log = snapshots.map {
            JSONValue.object([
                "snapshot-id": .integer($0.list.attempt), "timestamp-ms": .integer($0.milliseconds),
            ])
        }
        let main = JSONValue.object(["snapshot-id": id, "type": .string("branch")])
        let unsorted = JSONValue.object(["order-id": .integer(0), "fields": .array([])])
        let json = JSONValue.object([
            "format-version": .integer(2), "table-uuid": .string(uuid),
            "location": .string(location),
            "last-sequence-number": .integer(head.list.version),
            "last-updated-ms": .integer(head.milliseconds),
            "last-column-id": .integer(columns.lastColumnID),
            "current-schema-id": .integer(columns.schemaID),
            "schemas": .array(schemas.sorted { $0.key < $1.key }.map { .literal($0.value) }),
            "default-spec-id": .integer(PartitionSpec.byDay.rawValue),
            "partition-specs": .array(specs),
            "last-partition-id": .integer(PartitionSpec.fieldID),
            "default-sort-order-id": .integer(0), "sort-orders": .array([unsorted]),
            "properties": .object([(Self.originsProperty, .string(columns.origins))]),
            "current-snapshot-id": id, "refs": .object(["main": main]),
            "snapshots": .array(snapshots.map { $0.json(at: location) }),
            "snapshot-log": .array(log), "metadata-log": .array([]),
        ])
        return ByteSlice(json.text)
    }
}
