import Parquet
import Platform

/// Converts fields to and from the JSON of Iceberg's schemas.
enum IcebergSchema {
    private static let names: [(type: ParquetType, name: String)] = [
        (.boolean, "boolean"), (.int, "int"), (.long, "long"), (.float, "float"),
        (.double, "double"), (.date, "date"), (.time, "time"), (.string, "string"),
        (.timestamp(isUTC: false), "timestamp"), (.timestamp(isUTC: true), "timestamptz"),
        (.binary, "binary"),
    ]

    static func json(of fields: [ParquetField]) -> JSONValue {
        .array(
            fields.map {
                .object([
                    "id": .integer($0.id), "name": .string($0.name),
                    "required": .bool($0.isRequired), "type": json(of: $0.content),
                ])
            }
        )
    }

    private static func json(of content: ParquetField.Content) -> JSONValue {
        switch content {
        case .primitive(.decimal(let precision, let scale)):
            .string("decimal(\(precision), \(scale))")
        case .primitive(let type): .optional(names.first { $0.type == type }?.name)
        case .structure(let fields):
            .object(["type": .string("struct"), "fields": json(of: fields)])
        case .list(let element):
            .object([
                "type": .string("list"), "element-id": .integer(element.id),
                "element-required": .bool(element.isRequired), "element": json(of: element.content),
            ])
        case .map(let key, let value):
            .object([
                "type": .string("map"), "key-id": .integer(key.id), "key": json(of: key.content),
                "value-id": .integer(value.id), "value-required": .bool(value.isRequired),
                "value": json(of: value.content),
            ])
        }
    }

    /// The fields of a struct, which is the `depth`th struct, list or map from the row.
    static func fields(of type: JSONValue, depth: Int) throws(MalformedColumns) -> [ParquetField] {
        guard let members = type["fields"]?.arrayValue, !members.isEmpty else {
            throw MalformedColumns("a struct has no fields")
        }
        return try members.map { member throws(MalformedColumns) in
            let name = member["name"]?.stringValue ?? ""
            return try field(name, member["id"], member["type"], member["required"], depth: depth)
        }
    }

    private static func field(
        _ name: String,
        _ id: JSONValue?,
        _ type: JSONValue?,
        _ isRequired: JSONValue?,
        depth: Int
    ) throws(MalformedColumns) -> ParquetField {
        guard !name.isEmpty, let id = id?.integerValue, (1..<1 << 30).contains(id), let type,
            let isRequired = isRequired?.boolValue, depth <= TableColumns.maxDepth
        else { throw MalformedColumns("a field is incomplete, or nested too deeply") }
        func child(_ name: String, isRequired: JSONValue?) throws(MalformedColumns) -> ParquetField
        {
            try field(name, type["\(name)-id"], type[name], isRequired, depth: depth + 1)
        }
        let content: ParquetField.Content
        switch type["type"]?.stringValue {
        case "struct": content = .structure(try fields(of: type, depth: depth + 1))
        case "list":
            content = .list(element: try child("element", isRequired: type["element-required"]))
        case "map":
            let key = try child("key", isRequired: .bool(true))
            guard key.children.isEmpty else { throw MalformedColumns("a map's key is nested") }
            content = .map(key: key, value: try child("value", isRequired: type["value-required"]))
        default: content = .primitive(try primitive(named: type.stringValue ?? ""))
        }
        return ParquetField(id: Int(id), name: name, content, isRequired: isRequired)
    }

    private static func primitive(named name: String) throws(MalformedColumns) -> ParquetType {
        if let known = names.first(where: { $0.name == name }) { return known.type }
        let numbers = name.split { !$0.isNumber }.compactMap { Int($0) }
        guard numbers.count == 2, name == "decimal(\(numbers[0]), \(numbers[1]))",
            (1...38).contains(numbers[0]), numbers[1] <= numbers[0]
        else { throw MalformedColumns("a field has an unsupported type") }
        return .decimal(precision: numbers[0], scale: numbers[1])
    }
}
