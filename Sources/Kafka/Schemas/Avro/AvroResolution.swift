/// Applies the specification's "Schema Resolution" to every value that the writer allows.
///
/// The verdicts are those of Java's library, except that a default must be one that its reader can
/// use. Logical types are left to `AvroRisks`.
struct AvroResolution {
    private struct Pair: Hashable {
        let reader: Int
        let writer: Int
    }

    private let readers: [AvroDefinition]
    private let writers: [AvroDefinition]
    var budget: Budget
    private var verdicts = Verdicts<Pair>()

    init(readers: [AvroDefinition], writers: [AvroDefinition], limits: SchemaLimits) {
        self.readers = readers
        self.writers = writers
        budget = Budget(limits)
    }

    mutating func compare(
        _ reader: AvroType,
        _ writer: AvroType,
        depth: Int
    ) throws(SchemaError) -> [Incompatibility] {
        try budget.spend(depth: depth)
        var found: [Incompatibility] = []
        switch (reader, writer) {
        case (_, .union(let branches)):
            for branch in branches {
                try found.add(compare(reader, branch, depth: depth), &budget)
            }
        case (.union(let branches), _): return try compare(anyOf: branches, writer, depth: depth)
        case (.array(let read, _), .array(let written, _)),
            (.map(let read, _), .map(let written, _)):
            try found.add(compare(read, written, depth: depth + 1), within: "*", &budget)
        case (.primitive(let read, _, _), .primitive(let written, _, _))
        where Self.reads(read, written):
            break
        case (.named(let read), .named(let written)):
            let pair = Pair(reader: read, writer: written)
            if let known = verdicts[pair] { return known }
            let mark = verdicts.begin(pair)
            found = try compare(readers[read], writers[written], depth: depth + 1)
            verdicts.finish(mark, with: found)
        default: return Self.mismatch(reader.label(in: readers), writer.label(in: writers))
        }
        return found
    }

    /// The reasons are those of the first branch that is meant for the writer's type.
    private mutating func compare(
        anyOf branches: [AvroType],
        _ writer: AvroType,
        depth: Int
    ) throws(SchemaError) -> [Incompatibility] {
        var first: [Incompatibility]?
        for branch in branches where try matches(branch, writer) {
            let found = try compare(branch, writer, depth: depth)
            if found.isEmpty { return [] }
            first = first ?? found
        }
        let label = excerpt(writer.label(in: writers))
        return first
            ?? .init("MISSING_UNION_BRANCH", "the reader's union has no branch for \(label)")
    }

    mutating func matches(
        _ reader: AvroType,
        _ writer: AvroType
    ) throws(SchemaError) -> Bool {
        try budget.spend()
        switch (reader, writer) {
        case (.array, .array), (.map, .map): return true
        case (.primitive(let read, _, _), .primitive(let written, _, _)):
            return Self.reads(read, written)
        case (.named(let read), .named(let written)):
            return try namesMatch(readers[read], writers[written])
        default: return false
        }
    }

    private mutating func namesMatch(
        _ reader: AvroDefinition,
        _ writer: AvroDefinition
    ) throws(SchemaError) -> Bool {
        try budget.spend(reader.aliases.count)
        // Java's check misses an alias without a namespace in a type that has one.
        let hasAlias =
            reader.aliases.contains(writer.name)
            && (!writer.name.namespace.isEmpty || reader.name.namespace.isEmpty)
        return reader.name.simple == writer.name.simple || hasAlias
    }

    private mutating func compare(
        _ reader: AvroDefinition,
        _ writer: AvroDefinition,
        depth: Int
    ) throws(SchemaError) -> [Incompatibility] {
        var found: [Incompatibility] = []
        let (name, writtenName) = (excerpt(reader.name.full), excerpt(writer.name.full))
        if try !namesMatch(reader, writer) {
            found = .init(
                "NAME_MISMATCH",
                "the reader's \(name) is \(writtenName) in the writer; keep the name, or add it as an alias"
            )
        }
        switch (reader.shape, writer.shape) {
        case (.record(let fields, _), .record(let written, let positions)):
            for field in fields {
                try budget.spend(1 + field.aliases.count)
                let sources = field.sources(in: positions)
                let reasons: [Incompatibility] =
                    if sources.count > 1 {
                        .init(
                            "AMBIGUOUS_ALIAS",
                            "the reader's \(excerpt(field.name)) and its aliases name "
                                + "\(sources.count) fields of the writer; remove an alias"
                        )
                    } else if let position = sources.first {
                        try compare(field.type, written[position].type, depth: depth)
                    } else {
                        try checkDefault(of: field, depth: depth)
                    }
                try found.add(reasons, within: field.name, &budget)
            }
        case (.enumeration(_, let positions, let fallback), .enumeration(let symbols, _, _)):
            try budget.spend(symbols.count)
            let missing = symbols.filter { positions[$0] == nil }
            guard fallback == nil, !missing.isEmpty else { break }
            found += .init(
                "MISSING_ENUM_SYMBOLS",
                "the reader's enum \(name) has no default and lacks "
                    + excerpt(missing.prefix(50).joined(separator: ", "))
            )
        case (.fixed(let size, _), .fixed(let writtenSize, _)):
            let reason = "the reader's \(name) has \(size) bytes and the writer's \(writtenSize)"
            if size != writtenSize { found += .init("FIXED_SIZE_MISMATCH", reason) }
        default:
            return Self.mismatch("\(reader.keyword) \(name)", "\(writer.keyword) \(writtenName)")
        }
        return found
    }

    private mutating func checkDefault(
        of field: AvroField,
        depth: Int
    ) throws(SchemaError) -> [Incompatibility] {
        let rule = "READER_FIELD_MISSING_DEFAULT_VALUE"
        let missing = "the writer has no field \(excerpt(field.name)), and the reader's "
        guard field.defaultValue != nil else { return .init(rule, missing + "has no default") }
        let fault = try AvroEncoder.fault(
            ofDefaultOf: field,
            as: .javaDefault,
            in: readers,
            depth: depth,
            &budget
        )
        return fault.map { .init(rule, missing + "default does not fit its type: \($0)") } ?? []
    }

    private static func reads(_ reader: AvroType.Primitive, _ writer: AvroType.Primitive) -> Bool {
        switch (writer, reader) {
        case (.int, .long), (.int, .float), (.int, .double), (.long, .float), (.long, .double),
            (.float, .double), (.string, .bytes), (.bytes, .string):
            true
        default: reader == writer
        }
    }

    private static func mismatch(_ reader: String, _ writer: String) -> [Incompatibility] {
        .init(
            "TYPE_MISMATCH",
            "the reader's \(excerpt(reader)) cannot read the writer's \(excerpt(writer))"
        )
    }
}
