import JSONParsing
import Parquet
import Platform

/// Why a stored schema or its origins cannot be used.
package struct MalformedColumns: Error, Equatable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// The columns of a table, and what their evolution must remember.
package struct TableColumns: Sendable, Equatable {
    /// The most leaf columns, with those of Kafka's fields.
    package static let maxLeaves = 1000
    /// The most structs, lists and maps around a leaf, with the row itself.
    package static let maxDepth = 16
    /// The most bytes of all fields' paths and former names.
    package static let maxTextBytes = 96 << 10

    /// The columns that every table begins with.
    package static let initial = TableColumns(fields: KafkaColumns.fields)

    /// Rises by one whenever the Iceberg schema changes.
    package internal(set) var schemaID = 0
    var fields: [ParquetField]
    /// By field id, for the fields of structs that came from a value's schema.
    var fieldOrigins: [Int: FieldOrigin] = [:]
    /// The ids of the strings that hold JSON text.
    var jsonFields: Set<Int> = []

    private init(fields: [ParquetField]) { self.fields = fields }

    /// Restores what ``schema`` and ``origins`` gave.
    package init(schema: JSONValue, origins: String) throws(MalformedColumns) {
        guard let id = schema["schema-id"]?.integerValue, (0..<Int64(Int32.max)).contains(id) else {
            throw MalformedColumns("the schema has no valid schema-id")
        }
        schemaID = Int(id)
        fields = try IcebergSchema.fields(of: schema, depth: 1)
        let ids = allIDs
        guard fields.starts(with: KafkaColumns.fields), Set(ids).count == ids.count else {
            throw MalformedColumns("the schema lacks the kafka_ columns, or repeats a field id")
        }
        let typed = fields.dropFirst(KafkaColumns.fields.count)
        guard typed.allSatisfy({ $0.isOptionalThroughout }) else {
            throw MalformedColumns("a column of the value is required")
        }
        guard let stored = try? JSONReader.parse(origins[...]),
            let entries = stored["fields"]?.arrayValue, let json = stored["json"]?.arrayValue
        else { throw MalformedColumns("the origins of the columns are malformed") }
        for entry in entries {
            let (id, origin) = try FieldOrigin.read(entry)
            fieldOrigins[id] = origin
        }
        jsonFields = Set(json.compactMap { $0.integerValue.map(Int.init) })
        let typedIDs = Set(ids).subtracting(Self.initial.allIDs)
        guard typedIDs.isSuperset(of: jsonFields.union(fieldOrigins.keys)), size.isWithinLimits
        else { throw MalformedColumns("the columns exceed the limits, or their origins differ") }
    }

    /// The highest field id; no field is ever removed.
    package var lastColumnID: Int { allIDs.max() ?? 0 }

    /// Iceberg's schema, with its `schema-id`.
    package var schema: JSONValue {
        .object([
            "type": .string("struct"), "schema-id": .integer(schemaID),
            "fields": IcebergSchema.json(of: fields),
        ])
    }

    /// JSON text that says which fields of which record types the columns hold.
    package var origins: String {
        let entries = fieldOrigins.sorted { $0.key < $1.key }.map { $0.value.json(id: $0.key) }
        let json = jsonFields.sorted().map { JSONValue.integer($0) }
        return JSONValue.object(["fields": .array(entries), "json": .array(json)]).text
    }

    var size: ColumnsSize {
        var size = ColumnsSize()
        for field in fields { size.add(field, pathBytes: 0) }
        for origin in fieldOrigins.values { size.textBytes += origin.formerNameBytes }
        return size
    }

    private var allIDs: [Int] {
        func ids(of field: ParquetField) -> [Int] { [field.id] + field.children.flatMap(ids) }
        return fields.flatMap(ids)
    }
}

/// What counts towards the limits of a table's columns.
struct ColumnsSize {
    var leaves = 0
    /// A footer repeats the whole path of each column, so a name counts for each field below it.
    var textBytes = 0

    var isWithinLimits: Bool {
        leaves <= TableColumns.maxLeaves && textBytes <= TableColumns.maxTextBytes
    }

    mutating func add(_ field: ParquetField, pathBytes: Int) {
        let pathBytes = pathBytes + field.nameBytes
        textBytes += pathBytes
        if case .primitive = field.content { leaves += 1 }
        for child in field.children { add(child, pathBytes: pathBytes) }
    }
}

extension ParquetField {
    /// With what separates it from the next name, which also bounds the number of fields.
    var nameBytes: Int { name.utf8.count + 8 }

    /// The key of a map is always required.
    fileprivate var isOptionalThroughout: Bool {
        if case .map(_, let value) = content { return !isRequired && value.isOptionalThroughout }
        return !isRequired && children.allSatisfy(\.isOptionalThroughout)
    }
}
