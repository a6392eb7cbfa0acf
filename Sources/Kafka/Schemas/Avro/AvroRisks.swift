import JSONParsing

/// Finds where a reader that counts as compatible gets other values than were written, or fails.
struct AvroRisks {
    private let readers: [AvroDefinition]
    private let writers: [AvroDefinition]
    /// Both share the resolution's budget.
    private var resolution: AvroResolution
    /// Each pair of definitions is reported at its first place only.
    private var seen: Set<[Int]> = []

    init(readers: [AvroDefinition], writers: [AvroDefinition], limits: SchemaLimits) {
        self.readers = readers
        self.writers = writers
        resolution = AvroResolution(readers: readers, writers: writers, limits: limits)
    }

    mutating func compare(
        _ reader: AvroType,
        _ writer: AvroType,
        depth: Int
    ) throws(SchemaError) -> [Incompatibility] {
        try resolution.budget.spend(depth: depth)
        var found: [Incompatibility] = []
        switch (reader, writer) {
        case (_, .union(let branches)):
            for branch in branches {
                try found.add(compare(reader, branch, depth: depth), &resolution.budget)
            }
        case (.union(let branches), _): return try compare(anyOf: branches, writer, depth: depth)
        case (.array(let read, _), .array(let written, _)),
            (.map(let read, _), .map(let written, _)):
            try found.add(compare(read, written, depth: depth + 1), within: "*", &resolution.budget)
        case (
            .primitive(let read, let logical, let properties),
            .primitive(let written, let writtenLogical, let writtenProperties)
        ):
            guard try resolution.matches(reader, writer) else { break }
            found = try Self.compare(
                meaning(read.rawValue, logical, properties),
                meaning(written.rawValue, writtenLogical, writtenProperties)
            )
            found += Self.compare(read, written)
        case (.named(let read), .named(let written)) where seen.insert([read, written]).inserted:
            return try compare(readers[read], writers[written], depth: depth + 1)
        default: break
        }
        return found
    }

    /// A reader takes the branch with the writer's type and full name, even if another fits better.
    private mutating func compare(
        anyOf branches: [AvroType],
        _ writer: AvroType,
        depth: Int
    ) throws(SchemaError) -> [Incompatibility] {
        var candidates: [AvroType] = []
        for branch in branches where try resolution.matches(branch, writer) {
            candidates.append(branch)
        }
        var fitting: AvroType?
        for branch in candidates where try resolution.compare(branch, writer, depth: depth).isEmpty
        {
            fitting = branch
            break
        }
        guard let fitting else { return [] }
        let label = writer.label(in: writers)
        let exact = candidates.first { branch in
            guard case .named(let index) = branch else { return branch.label(in: readers) == label }
            return ([readers[index].name] + readers[index].aliases).contains { $0.full == label }
        }
        let chosen = exact ?? fitting
        if let failure = try resolution.compare(chosen, writer, depth: depth).first {
            return .init(
                "UNION_BRANCH_NOT_CHOSEN",
                "the reader takes its branch \(excerpt(label)), and fails: \(failure.reason)"
            )
        }
        if exact == nil, case .named(let index) = writer, !writers[index].isRecord {
            return .init(
                "UNION_BRANCH_NOT_CHOSEN",
                "Java's reader finds an enum or a fixed in a union only by its full name; "
                    + "add \(excerpt(label)) as an alias"
            )
        }
        return try compare(chosen, writer, depth: depth)
    }

    private mutating func compare(
        _ reader: AvroDefinition,
        _ writer: AvroDefinition,
        depth: Int
    ) throws(SchemaError) -> [Incompatibility] {
        var found: [Incompatibility] = []
        switch (reader.shape, writer.shape) {
        case (.record(let fields, let own), .record(let written, let positions)):
            for field in fields {
                try resolution.budget.spend(1 + field.aliases.count)
                var risks =
                    if let position = field.sources(in: positions).min() {
                        try compare(field.type, written[position].type, depth: depth)
                    } else {
                        try checkDefault(of: field, depth: depth)
                    }
                let taken = field.aliases.first {
                    $0 != field.name && own[$0] != nil && positions[$0] != nil
                }
                if let taken {
                    risks += .init(
                        "ALIAS_HIDES_FIELD",
                        "this field's alias takes the writer's \(excerpt(taken)) "
                            + "from the reader's field of that name"
                    )
                }
                try found.add(risks, within: field.name, &resolution.budget)
            }
        case (.enumeration(_, let positions, let fallback?), .enumeration(let symbols, _, _)):
            try resolution.budget.spend(symbols.count)
            let missing = symbols.filter { positions[$0] == nil }
            guard !missing.isEmpty else { break }
            return .init(
                "ENUM_SYMBOL_REPLACED",
                "the reader gets its default \(excerpt(fallback)) for "
                    + excerpt(missing.prefix(50).joined(separator: ", "))
            )
        case (.fixed(_, let logical), .fixed(_, let writtenLogical)):
            return try Self.compare(
                meaning("fixed", logical, reader.properties),
                meaning("fixed", writtenLogical, writer.properties)
            )
        default: break
        }
        return found
    }

    private mutating func checkDefault(
        of field: AvroField,
        depth: Int
    ) throws(SchemaError) -> [Incompatibility] {
        let missing = "the writer has no field \(excerpt(field.name)), and "
        let readings: [(AvroEncoder.Source, String)] = [
            (.fieldDefault, ""), (.pythonDefault, "Apache's Python library fails on its default: "),
        ]
        for (source, prefix) in readings {
            let fault = try AvroEncoder.fault(
                ofDefaultOf: field,
                as: source,
                in: readers,
                depth: depth,
                &resolution.budget
            )
            if let fault { return .init("UNUSABLE_DEFAULT", missing + prefix + "\(fault)") }
        }
        return []
    }

    /// What the values of a type stand for.
    private struct Meaning {
        let base: String
        let logical: AvroLogicalType?
        /// The logical type, or else Kafka Connect's name, which states the unit of Debezium's times.
        let name: String?
    }

    private mutating func meaning(
        _ base: String,
        _ logical: AvroLogicalType?,
        _ properties: AvroProperties
    ) throws(SchemaError) -> Meaning {
        try resolution.budget.spend(properties.count / 8)
        let json = ExactJSON.object(properties)
        let name = (json["logicalType"] ?? json["connect.name"])?.stringValue
        return Meaning(
            base: base,
            logical: logical,
            name: logical?.description ?? name.map(excerpt)
        )
    }

    private static func compare(_ reader: Meaning, _ writer: Meaning) -> [Incompatibility] {
        let change =
            "the reader takes the writer's \(writer.name ?? writer.base) "
            + "as \(reader.name ?? reader.base)"
        if case .decimal(let precision, let scale) = reader.logical,
            case .decimal(let writtenPrecision, let writtenScale) = writer.logical
        {
            if scale != writtenScale {
                let verb = scale > writtenScale ? "divides" : "multiplies"
                return .init(
                    "DECIMAL_SCALE_CHANGED",
                    "\(change), which \(verb) every value by 1e\(abs(scale - writtenScale))"
                )
            }
            guard precision < writtenPrecision else { return [] }
            return .init("DECIMAL_PRECISION_DECREASED", "\(change), which has fewer digits")
        }
        // A string says the same without its logical type.
        let staysText = reader.name == nil && reader.base == "string" && writer.base == "string"
        guard reader.name != writer.name, !staysText else { return [] }
        return .init("LOGICAL_TYPE_CHANGED", "\(change), without converting the value")
    }

    private static func compare(
        _ reader: AvroType.Primitive,
        _ writer: AvroType.Primitive
    ) -> [Incompatibility] {
        switch (writer, reader) {
        case (.int, .float), (.long, .float), (.long, .double):
            .init(
                "NUMBER_ROUNDED",
                "the reader's \(reader.rawValue) rounds the writer's \(writer.rawValue) "
                    + "beyond 2^\(reader == .float ? 24 : 53)"
            )
        case (.bytes, .string):
            .init(
                "BYTES_READ_AS_STRING",
                "the reader fails on bytes that are not UTF-8, or changes them"
            )
        default: []
        }
    }
}
