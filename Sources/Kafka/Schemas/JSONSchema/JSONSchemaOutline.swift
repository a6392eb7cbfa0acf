import JSONParsing

/// A subschema as Confluent's entity paths see it, such as `object.lines.array.object.price`.
///
/// A path counts the branches of a combination in sorted order, and a subschema with several kinds
/// of keywords is an `allof` of these kinds. Paths do not follow `$ref`.
struct JSONSchemaOutline {
    static let tagsKeyword = "confluent:tags"

    /// In the order in which branches are sorted.
    private enum Kind: UInt16 {
        case array, boolean, combined, conditional, const, empty, `enum`, never, not, null, number
        case object, reference, string, always
    }

    private var kind: Kind
    /// The sort keys of two branches of one kind, with texts as Java compares them.
    private var annotations: [[UInt16]] = [[], [], []]
    private var details: [[UInt16]] = []
    /// With paths that begin at this subschema.
    private(set) var entities: [TaggedEntity] = []

    private var order: [[UInt16]] { [[kind.rawValue]] + annotations + details }

    private init(_ kind: Kind) { self.kind = kind }

    /// The tags of a property's own subschema belong to the field, not to a record.
    init(_ json: ExactJSON, isField: Bool = false, _ budget: inout Budget) throws(SchemaError) {
        try budget.spend(1 + (json.members?.count ?? 0))
        if let flag = json.boolValue {
            self.init(flag ? .always : .never)
            return
        }
        var parts = try Self.untypedParts(of: json, &budget)
        parts += try Self.typedParts(of: json, isField: isField, &budget)
        if parts.count <= 1 {
            self = parts.first ?? Self(.empty)
        } else {
            // Beside a written `allOf`, an index would mean one of its branches.
            self = try Self("allof", of: parts, isInPath: json["allOf"] == nil, &budget)
        }
        annotations = ["title", "description", "default"].map { keyword in
            json[keyword].map { [1] + Array(($0.stringValue ?? $0.text).utf16) } ?? []
        }
        try budget.spend(annotations.reduce(0) { $0 + $1.count } / 64)
        for keyword in ["definitions", "$defs"] {
            for (name, definition) in json[keyword]?.members ?? [] {
                try add(Self(definition, &budget), at: "object.\(keyword).\(name).", &budget)
            }
        }
    }

    private init(
        _ criterion: String,
        of branches: [Self],
        isInPath: Bool = true,
        _ budget: inout Budget
    ) throws(SchemaError) {
        self.init(.combined)
        details = [Array(criterion.utf16), Self.order(of: branches.count)]
        for (index, position) in try Self.sortedPositions(of: branches, &budget).enumerated() {
            details += branches[position].order
            try add(branches[position], at: isInPath ? "\(criterion).\(index)." : "", &budget)
        }
    }

    static func sortedPositions(
        of branches: [Self],
        _ budget: inout Budget
    ) throws(SchemaError) -> [Int] {
        let orders = branches.map(\.order)
        try budget.spend(orders.joined().reduce(0) { $0 + 1 + $1.count / 4 } / 4)
        return orders.indices.sorted {
            orders[$0].lexicographicallyPrecedes(orders[$1]) { $0.lexicographicallyPrecedes($1) }
        }
    }

    static func tags(of json: ExactJSON) -> [String] {
        (json[tagsKeyword]?.arrayValue ?? []).map { $0.stringValue ?? $0.text }
    }

    private static func order(of count: Int) -> [UInt16] {
        [UInt16(truncatingIfNeeded: count >> 16), UInt16(truncatingIfNeeded: count)]
    }

    private static func order(of texts: [String]) -> [[UInt16]] {
        [order(of: texts.count)]
            + texts.map { Array($0.utf16) }.sorted { $0.lexicographicallyPrecedes($1) }
    }

    private mutating func add(
        _ inner: Self,
        at prefix: String,
        _ budget: inout Budget
    ) throws(SchemaError) {
        for entity in inner.entities {
            let path = prefix + entity.path
            try budget.spend(1 + path.utf8.count / 16)
            entities.append(TaggedEntity(entity.kind, path: path, tags: entity.tags))
        }
    }

    /// A part that consists of the subschemas of `keywords`, each under its prefix in a path.
    private static func part(
        _ kind: Kind,
        of json: ExactJSON,
        _ keywords: KeyValuePairs<String, String>,
        _ budget: inout Budget
    ) throws(SchemaError) -> Self {
        var part = Self(kind)
        for (keyword, prefix) in keywords {
            guard let value = json[keyword], value.arrayValue == nil else {
                part.details.append([])
                continue
            }
            let inner = try Self(value, &budget)
            try budget.spend(inner.details.count / 16)
            part.details += inner.order
            try part.add(inner, at: prefix, &budget)
        }
        return part
    }

    private static func untypedParts(
        of json: ExactJSON,
        _ budget: inout Budget
    ) throws(SchemaError) -> [Self] {
        let leaves: [(String, Kind)] = [("$ref", .reference), ("enum", .enum), ("const", .const)]
        var parts = leaves.filter { json[$0.0] != nil }.map { Self($0.1) }
        for keyword in ["allOf", "anyOf", "oneOf"] {
            guard let list = json[keyword]?.arrayValue else { continue }
            var branches: [Self] = []
            for branch in list { branches.append(try Self(branch, &budget)) }
            parts.append(try Self(keyword.lowercased(), of: branches, &budget))
        }
        if json["not"] != nil { parts.append(try part(.not, of: json, ["not": "not."], &budget)) }
        if ["if", "then", "else"].contains(where: { json[$0] != nil }) {
            let prefixes: KeyValuePairs = [
                "if": "conditional.if.", "then": "conditional.then.", "else": "conditional.else.",
            ]
            parts.append(try part(.conditional, of: json, prefixes, &budget))
        }
        return parts
    }

    /// The keywords that imply a type where `type` does not name it.
    private static let implied: KeyValuePairs<String, [String]> = [
        "array": ["items", "additionalItems", "minItems", "maxItems", "uniqueItems", "contains"],
        "object": [
            "properties", "required", "minProperties", "maxProperties", "dependencies",
            "patternProperties", "additionalProperties", "propertyNames",
        ],
        "number": ["minimum", "maximum", "multipleOf", "exclusiveMinimum", "exclusiveMaximum"],
        "string": ["minLength", "maxLength", "pattern", "format"],
    ]

    private static func typedParts(
        of json: ExactJSON,
        isField: Bool,
        _ budget: inout Budget
    ) throws(SchemaError) -> [Self] {
        let types = json["type"].map { $0.arrayValue ?? [$0] } ?? []
        let names = JSONTypes.named.map(\.name).filter { name in
            types.contains { $0.stringValue == name }
        }
        var parts: [Self] = []
        for name in names { parts.append(try part(ofType: name, json, isField: isField, &budget)) }
        if json["type"]?.arrayValue != nil {
            parts = [try Self("anyof", of: parts, isInPath: json["anyOf"] == nil, &budget)]
        }
        for (name, keywords) in implied
        where !names.contains(name) && !(name == "number" && names.contains("integer"))
            && keywords.contains(where: { json[$0] != nil })
        {
            parts.append(try part(ofType: name, json, isField: isField, &budget))
        }
        return parts
    }

    private static func part(
        ofType name: String,
        _ json: ExactJSON,
        isField: Bool,
        _ budget: inout Budget
    ) throws(SchemaError) -> Self {
        switch name {
        case "null": Self(.null)
        case "boolean": Self(.boolean)
        case "string": Self(.string)
        case "array": try part(.array, of: json, ["items": "array."], &budget)
        case "object": try object(json, isField: isField, &budget)
        default: Self(.number)
        }
    }

    private static func object(
        _ json: ExactJSON,
        isField: Bool,
        _ budget: inout Budget
    ) throws(SchemaError) -> Self {
        var object = Self(.object)
        let properties = json["properties"]?.members ?? []
        let required = (json["required"]?.arrayValue ?? []).compactMap(\.stringValue)
        object.details = order(of: properties.map(\.name)) + order(of: required)
        if !isField, case let own = tags(of: json), !own.isEmpty {
            object.entities.append(TaggedEntity(.record, path: "object", tags: own))
        }
        for (name, property) in properties {
            if case let own = tags(of: property), !own.isEmpty {
                object.entities.append(TaggedEntity(.field, path: "object.\(name)", tags: own))
            }
            try object.add(Self(property, isField: true, &budget), at: "object.\(name).", &budget)
        }
        return object
    }
}
