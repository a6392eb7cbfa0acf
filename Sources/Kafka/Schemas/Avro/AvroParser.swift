import JSONParsing

/// Reads Avro schemas, one after the other; each may use the names of those before it.
///
/// Defaults are left to `AvroDefaults`: registries hold many schemas with a wrong one.
struct AvroParser {
    /// Names are compared and printed in single steps, so their length is bounded.
    static let maxNameBytes = 1024

    private(set) var definitions: [AvroDefinition] = []
    /// Whether a name was used before its definition, which printing then moves.
    private(set) var hasForwardReferences = false
    /// Whether a type's second definition had other JSON than its first.
    private(set) var hasRespelledDefinitions = false
    /// The JSON of each definition.
    private var sources: [Int: ExactJSON] = [:]
    private var indexes: [String: Int] = [:]
    /// The names that are used but not yet defined, with the path of their first use.
    private var undefined: [Int: [String]] = [:]
    /// The definitions that are being read.
    private var open: Set<Int> = []
    /// The fields that are being read.
    private var path: [String] = []
    private var budget: Budget

    init(limits: SchemaLimits) { budget = Budget(limits) }

    mutating func parse(_ text: String) throws(SchemaError) -> AvroType {
        let root = try type(ExactJSON(avroSchema: text, limits: budget.limits), in: "")
        guard let (index, path) = undefined.min(by: { $0.key < $1.key }) else { return root }
        let error = SchemaError.schema(
            "the type \(excerpt(definitions[index].name.full)) is unknown; define it, "
                + "or add a reference to its schema"
        )
        throw path.reversed().reduce(error) { $0.within($1) }
    }

    private mutating func type(
        _ json: ExactJSON,
        in namespace: String
    ) throws(SchemaError) -> AvroType {
        try budget.spend(reading: namespace)
        switch json {
        case .string(let name): return try type(named: name, in: namespace)
        case .array(let branches): return try union(branches, in: namespace)
        case .object: break
        default: throw .schema("a type is a name, an object or an array, not \(json.summary)")
        }
        let keyword = try Self.string("type", of: json)
        if let primitive = AvroType.Primitive(rawValue: keyword) {
            let logical = primitive == .bytes ? AvroLogicalType(json) : nil
            return .primitive(primitive, logical, Self.properties(of: json, except: []))
        }
        switch keyword {
        case "array":
            let items = try type(Self.member("items", of: json), in: namespace)
            return .array(items, Self.properties(of: json, except: ["items"]))
        case "map":
            let values = try type(Self.member("values", of: json), in: namespace)
            return .map(values, Self.properties(of: json, except: ["values"]))
        case "record", "error", "enum", "fixed": return try define(json, keyword, in: namespace)
        default: return try type(named: keyword, in: namespace)
        }
    }

    private mutating func type(
        named text: String,
        in namespace: String
    ) throws(SchemaError) -> AvroType {
        if let primitive = AvroType.Primitive(rawValue: text) {
            return .primitive(primitive, nil, [])
        }
        let name = AvroName(text, in: namespace)
        let known = [indexes[name.full], indexes[text]].compactMap { $0 }
        if let index = known.first(where: { undefined[$0] == nil }) ?? indexes[name.full] {
            return .named(index)
        }
        // A few bytes of text keep a path and a full name in memory.
        try budget.spend(path.count + name.full.utf8.count / 4)
        hasForwardReferences = true
        undefined[definitions.count] = path
        return .named(reserve(name))
    }

    /// A definition has its index before its content, which may use it.
    private mutating func reserve(_ name: AvroName) -> Int {
        indexes[name.full] = definitions.count
        definitions.append(
            AvroDefinition(
                name: name,
                keyword: "record",
                doc: nil,
                aliases: [],
                properties: [],
                shape: .record([], positions: [:])
            )
        )
        return definitions.count - 1
    }

    private mutating func union(
        _ list: [ExactJSON],
        in namespace: String
    ) throws(SchemaError) -> AvroType {
        var branches: [AvroType] = []
        var labels: Set<String> = []
        for json in list {
            let branch = try type(json, in: namespace)
            if case .union = branch { throw .schema("a union cannot hold a union") }
            let label = branch.label(in: definitions)
            guard labels.insert(label).inserted else {
                throw .schema("a union holds \(excerpt(label)) twice")
            }
            branches.append(branch)
        }
        return .union(branches)
    }

    private mutating func define(
        _ json: ExactJSON,
        _ keyword: String,
        in enclosing: String
    ) throws(SchemaError) -> AvroType {
        let namespace = json["namespace"]?.stringValue ?? enclosing
        let name = AvroName(try Self.string("name", of: json), in: namespace)
        try Self.check(name.simple, length: name.full.utf8.count)
        guard AvroType.Primitive(rawValue: name.full) == nil else {
            throw .schema("\(name.simple) is a primitive type and cannot be defined")
        }
        var twice: SchemaError {
            .schema(
                "\(excerpt(name.full)) is defined twice, in different ways; use its name, or rename one"
            )
        }
        let known = indexes[name.full]
        let index = known ?? reserve(name)
        let isFirst = undefined.removeValue(forKey: index) != nil || known == nil
        guard open.insert(index).inserted else { throw twice }
        defer { open.remove(index) }
        let aliases = try Self.aliases(of: json)
        try budget.spend(aliases.count * (1 + name.namespace.utf8.count / 16))
        let own = ["enum": ["symbols", "default"], "fixed": ["size"]][keyword] ?? ["fields"]
        let shape =
            switch keyword {
            case "enum": try Self.enumeration(json)
            case "fixed": try Self.fixed(json)
            default: try record(json, in: name.namespace)
            }
        let definition = AvroDefinition(
            name: name,
            keyword: keyword,
            doc: json["doc"]?.stringValue,
            aliases: aliases.map { AvroName($0, in: name.namespace) },
            properties: Self.properties(
                of: json,
                except: own + ["name", "namespace", "doc", "aliases"]
            ),
            shape: shape
        )
        if isFirst {
            (definitions[index], sources[index]) = (definition, json)
        } else {
            guard try definitions[index].isRepeated(by: definition, &budget) else { throw twice }
            if !hasRespelledDefinitions {
                let text = json.sorted.text
                try budget.spend(reading: text)
                hasRespelledDefinitions = sources[index]?.sorted.text != text
            }
        }
        return .named(index)
    }

    private mutating func record(
        _ json: ExactJSON,
        in namespace: String
    ) throws(SchemaError) -> AvroDefinition.Shape {
        guard let list = json["fields"]?.arrayValue else {
            throw .schema("a record needs an array of \"fields\"")
        }
        var fields: [AvroField] = []
        let isDecimal = AvroLogicalType.mentionsDecimal(json)
        for entry in list {
            let name = entry["name"]?.stringValue ?? "field \(fields.count + 1)"
            path.append(name)
            defer { path.removeLast() }
            do {
                fields.append(try field(entry, in: namespace, ofDecimal: isDecimal))
            } catch {
                throw error.within(name)
            }
        }
        return .record(fields, positions: try Self.positions(of: fields.map(\.name), "field"))
    }

    private mutating func field(
        _ json: ExactJSON,
        in namespace: String,
        ofDecimal: Bool
    ) throws(SchemaError) -> AvroField {
        let order = (json["order"] ?? .string("ascending")).stringValue?.lowercased() ?? ""
        guard ["ascending", "descending", "ignore"].contains(order) else {
            throw .schema("\"order\" must be ascending, descending or ignore")
        }
        return AvroField(
            name: try Self.string("name", of: json),
            type: try type(Self.member("type", of: json), in: namespace),
            doc: json["doc"]?.stringValue,
            defaultValue: json["default"],
            order: order == "ascending" ? nil : order,
            aliases: try Self.aliases(of: json),
            properties: Self.properties(
                of: json,
                except: ["name", "doc", "default", "order", "aliases"]
            ),
            meaning: ofDecimal || AvroLogicalType.mentionsDecimal(json) ? .invalidDecimal : nil
        )
    }

    private static func enumeration(_ json: ExactJSON) throws(SchemaError) -> AvroDefinition.Shape {
        let symbols = try strings(member("symbols", of: json), "symbols")
        let positions = try positions(of: symbols, "symbol")
        let fallback = json["default"]?.stringValue
        if let fallback, positions[fallback] == nil {
            throw .schema("the enum's default \(excerpt(fallback)) is not among its symbols")
        }
        return .enumeration(symbols, positions: positions, fallback: fallback)
    }

    private static func fixed(_ json: ExactJSON) throws(SchemaError) -> AvroDefinition.Shape {
        guard let size = json["size"]?.integerValue, (0...Int64(Int32.max)).contains(size) else {
            throw .schema("a fixed needs a \"size\" from 0 to \(Int32.max)")
        }
        return .fixed(size: Int(size), AvroLogicalType(json, size: Int(size)))
    }

    private static func positions(
        of names: [String],
        _ what: String
    ) throws(SchemaError) -> [String: Int] {
        var positions: [String: Int] = [:]
        for (position, name) in names.enumerated() {
            try check(name, length: name.utf8.count)
            guard positions.updateValue(position, forKey: name) == nil else {
                throw .schema("the \(what) \(excerpt(name)) occurs twice")
            }
        }
        return positions
    }

    /// As in Java's library, any letter and digit counts, and namespaces are free.
    private static func check(_ name: String, length: Int) throws(SchemaError) {
        guard length <= maxNameBytes else {
            throw .limit("a name has more than \(maxNameBytes) bytes")
        }
        let isLetter = { (scalar: Unicode.Scalar) in scalar == "_" || scalar.properties.isAlphabetic
        }
        guard let first = name.unicodeScalars.first, isLetter(first),
            name.unicodeScalars.allSatisfy({ $0.properties.numericType == .decimal || isLetter($0) }
            )
        else {
            throw .schema(
                "\(ExactJSON.string(name).summary) is not a name: use letters, digits and _, "
                    + "and do not begin with a digit"
            )
        }
    }

    private static func aliases(of json: ExactJSON) throws(SchemaError) -> [String] {
        let aliases = try strings(json["aliases"] ?? .array([]), "aliases")
        guard aliases.allSatisfy({ $0.utf8.count <= maxNameBytes }) else {
            throw .limit("an alias has more than \(maxNameBytes) bytes")
        }
        return aliases
    }

    private static func member(_ name: String, of json: ExactJSON) throws(SchemaError) -> ExactJSON
    {
        guard let value = json[name] else { throw .schema("\"\(name)\" is missing") }
        return value
    }

    private static func string(_ name: String, of json: ExactJSON) throws(SchemaError) -> String {
        let value = try member(name, of: json)
        guard let text = value.stringValue else {
            throw .schema("\"\(name)\" must be a string, not \(value.summary)")
        }
        return text
    }

    private static func strings(_ json: ExactJSON, _ name: String) throws(SchemaError) -> [String] {
        guard let list = json.arrayValue, list.allSatisfy({ $0.stringValue != nil }) else {
            throw .schema("\"\(name)\" must be an array of strings")
        }
        return list.compactMap(\.stringValue)
    }

    private static func properties(of json: ExactJSON, except known: [String]) -> AvroProperties {
        (json.members ?? []).filter { $0.name != "type" && !known.contains($0.name) }
    }
}
