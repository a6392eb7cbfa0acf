import JSONParsing

/// Writes a schema with its attributes in the order of Java's library, which registries store.
struct AvroPrinter {
    struct Style: OptionSet {
        let rawValue: UInt8

        /// Aliases, custom attributes and the members of defaults are sorted.
        static let sorted = Style(rawValue: 1)
        /// Only what Java's library keeps of a text, in its spelling.
        static let java = Style(rawValue: 2)
    }

    private let definitions: [AvroDefinition]
    private let style: Style
    private var budget: Budget
    /// The types that are written as names: those of references, and those already written out.
    private var known: Set<String>

    init(_ definitions: [AvroDefinition], imported: Int, _ style: Style = [], limits: SchemaLimits)
    {
        self.definitions = definitions
        self.style = style
        budget = Budget(limits)
        known = Set(definitions[..<imported].map(\.name.full))
    }

    mutating func text(of root: AvroType) throws(SchemaError) -> String {
        try json(of: root, in: "", depth: 0).text
    }

    private mutating func json(
        of type: AvroType,
        in namespace: String,
        depth: Int
    ) throws(SchemaError) -> ExactJSON {
        try budget.spend(depth: depth)
        switch type {
        case .primitive(let primitive, _, let properties):
            let (name, members) = (ExactJSON.string(primitive.rawValue), ofType(properties))
            return members.isEmpty ? name : .object([("type", name)] + members)
        case .array(let items, let properties):
            let items = try json(of: items, in: namespace, depth: depth + 1)
            return .object([("type", .string("array")), ("items", items)] + ofType(properties))
        case .map(let values, let properties):
            let values = try json(of: values, in: namespace, depth: depth + 1)
            return .object([("type", .string("map")), ("values", values)] + ofType(properties))
        case .union(let branches):
            var list: [ExactJSON] = []
            for branch in branches {
                list.append(try json(of: branch, in: namespace, depth: depth + 1))
            }
            return .array(list)
        case .named(let index):
            let name = definitions[index].name
            if known.insert(name.full).inserted {
                return try json(of: definitions[index], in: namespace, depth: depth + 1)
            }
            // A name without a namespace needs a dot only where another one hides it.
            let isHidden = name.namespace.isEmpty && known.contains("\(namespace).\(name.simple)")
            return .string(isHidden ? ".\(name.simple)" : spelling(of: name, in: namespace))
        }
    }

    private func spelling(of name: AvroName, in namespace: String) -> String {
        let isKeyword =
            AvroType.Primitive(rawValue: name.simple) != nil
            || style.contains(.java)
                && ["record", "enum", "array", "map", "union", "fixed"].contains(name.simple)
        return name.namespace == namespace && !isKeyword ? name.simple : name.full
    }

    private mutating func json(
        of definition: AvroDefinition,
        in enclosing: String,
        depth: Int
    ) throws(SchemaError) -> ExactJSON {
        let namespace = definition.name.namespace
        var members: AvroProperties = [
            ("type", .string(definition.keyword)), ("name", .string(definition.name.simple)),
        ]
        if namespace != enclosing { members.append(("namespace", .string(namespace))) }
        if let doc = definition.doc { members.append(("doc", .string(doc))) }
        switch definition.shape {
        case .record(let fields, _):
            var list: [ExactJSON] = []
            for field in fields { list.append(try json(of: field, in: namespace, depth: depth)) }
            members.append(("fields", .array(list)))
        case .enumeration(let symbols, _, let fallback):
            members.append(("symbols", .array(symbols.map { .string($0) })))
            if let fallback { members.append(("default", .string(fallback))) }
        case .fixed(let size, _): members.append(("size", .number("\(size)")))
        }
        let aliases = definition.aliases.map {
            $0.namespace == namespace
                ? spelling(of: $0, in: namespace) : "\($0.namespace).\($0.simple)"
        }
        return .object(members + ofType(definition.properties) + member(aliases: aliases))
    }

    private mutating func json(
        of field: AvroField,
        in namespace: String,
        depth: Int
    ) throws(SchemaError) -> ExactJSON {
        var members: AvroProperties = [
            ("name", .string(field.name)),
            ("type", try json(of: field.type, in: namespace, depth: depth)),
        ]
        if let doc = field.doc { members.append(("doc", .string(doc))) }
        if let value = style.contains(.java) ? field.effectiveDefault : field.defaultValue {
            members += ordered([("default", value)])
        }
        if let order = field.order { members.append(("order", .string(order))) }
        return .object(members + member(aliases: field.aliases) + ordered(field.properties))
    }

    private func member(aliases: [String]) -> AvroProperties {
        var seen: Set<String> = []
        let kept = style.contains(.java) ? aliases.filter { seen.insert($0).inserted } : aliases
        let ordered = style.contains(.sorted) ? kept.sorted() : kept
        return aliases.isEmpty ? [] : [("aliases", .array(ordered.map { .string($0) }))]
    }

    private func ofType(_ properties: AvroProperties) -> AvroProperties {
        ordered(style.contains(.java) ? properties.keptByJava : properties)
    }

    private func ordered(_ properties: AvroProperties) -> AvroProperties {
        var object = ExactJSON.object(properties)
        if style.contains(.java) { object = object.withJavaNumbers }
        return (style.contains(.sorted) ? object.sorted : object).members ?? []
    }
}
