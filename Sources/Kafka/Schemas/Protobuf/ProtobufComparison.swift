/// Finds why one Protobuf schema cannot read another's messages, and where it may misread them.
///
/// Messages are matched by name and fields by number. Each pair is compared once, so recursive
/// messages need no recursion.
struct ProtobufComparison {
    /// The full names of two messages.
    private struct Pair: Hashable {
        let reader: String
        let writer: String
    }

    private let reader: ProtobufTypes
    private let writer: ProtobufTypes
    private var budget: Budget
    private var found: [Incompatibility] = []
    private var pending: [Pair] = []
    private var seen: Set<Pair> = []
    /// Set only by `risks()`.
    private var riskFinder: ProtobufRisks?

    init(reader: ProtobufTypes, writer: ProtobufTypes, limits: SchemaLimits) {
        self.reader = reader
        self.writer = writer
        budget = Budget(limits)
    }

    mutating func run() throws(SchemaError) -> [Incompatibility] {
        guard reader.package == writer.package else {
            let reason =
                "the reader's package is \"\(reader.package)\", the writer's \"\(writer.package)\""
            return [Incompatibility]("PACKAGE_CHANGED", reason)
        }
        for name in writer.topLevel { enqueue(Pair(reader: name, writer: name)) }
        var next = 0
        while next < pending.count, found.count < budget.limits.incompatibilities {
            try compare(pending[next])
            next += 1
        }
        return found
    }

    mutating func risks() throws(SchemaError) -> [Incompatibility] {
        riskFinder = ProtobufRisks(reader: reader, writer: writer, limits: budget.limits)
        _ = try run()
        return riskFinder?.found ?? []
    }

    private mutating func enqueue(_ pair: Pair) {
        if writer.messages[pair.writer]?.isMapEntry == false, seen.insert(pair).inserted {
            pending.append(pair)
        }
    }

    private mutating func report(_ rule: String, _ path: String, _ reason: String) {
        guard found.count < budget.limits.incompatibilities else { return }
        found.append(Incompatibility(rule: rule, path: path, reason: reason))
    }

    private mutating func compare(_ pair: Pair) throws(SchemaError) {
        guard let written = writer.messages[pair.writer] else { return }
        let isOwn = written.indexes != nil
        let prefix = isOwn && !writer.package.isEmpty ? writer.package.utf8.count + 1 : 0
        let path = "/" + written.name.dropFirst(prefix)
        // Records name their type by its place in the schema's own file.
        guard let read = reader.messages[pair.reader],
            read.indexes != nil || !isOwn || pair.reader != pair.writer
        else {
            return report("MESSAGE_REMOVED", path, "the reader lacks the message \(written.name)")
        }
        try budget.spend(1 + read.fields.count + written.fields.count + written.nested.count)
        for name in written.nested {
            enqueue(Pair(reader: read.name + name.dropFirst(written.name.count), writer: name))
        }
        for field in read.required where written.fields[field.number]?.isRequired != true {
            let reason = "the reader requires field \(field.number), and the writer does not"
            report("REQUIRED_FIELD_ADDED", "\(path)/\(field.name)", reason)
        }
        for field in written.required where read.fields[field.number] == nil {
            let reason = "the writer requires field \(field.number), and the reader lacks it"
            report("REQUIRED_FIELD_REMOVED", "\(path)/\(field.name)", reason)
        }
        for field in read.sortedFields {
            guard let old = written.fields[field.number] else { continue }
            try compareTypes(field, old, at: "\(path)/\(field.name)")
            compareLabels(field, old, at: "\(path)/\(field.name)")
        }
        compareOneofs(read, written, at: path)
        try riskFinder?.compareFields(read, written, at: path)
    }

    /// Repeated numbers may be packed, which a reader of one number skips.
    private mutating func compareLabels(
        _ read: ProtobufMember,
        _ written: ProtobufMember,
        at path: String
    ) {
        guard read.kind.isNumeric, written.kind.isNumeric, !read.isRequired || written.isRequired,
            let new = read.keyword, let old = written.keyword, new != old
        else { return }
        let reason = "field \(read.number) is \(new) for the reader, and \(old) for the writer"
        report("FIELD_NUMERIC_LABEL_CHANGED", path, reason)
    }

    private mutating func compareTypes(
        _ read: ProtobufMember,
        _ written: ProtobufMember,
        at path: String
    ) throws(SchemaError) {
        let (readEntry, writtenEntry) = (reader.entry(of: read), writer.entry(of: written))
        if let readEntry, let writtenEntry {
            try compareTypes(readEntry.key, writtenEntry.key, at: path + "/key")
            return try compareTypes(readEntry.value, writtenEntry.value, at: path + "/value")
        }
        let rule: String
        if (readEntry == nil) != (writtenEntry == nil) {
            rule = "FIELD_KIND_CHANGED"
        } else if read.kind.family != written.kind.family {
            let areScalars = !read.kind.isMessage && !written.kind.isMessage
            rule = areScalars ? "FIELD_SCALAR_KIND_CHANGED" : "FIELD_KIND_CHANGED"
        } else if !read.kind.isMessage {
            try riskFinder?.compareScalars(read, written, at: path)
            return
        } else if read.typeName != written.typeName,
            try reader.localName(of: read.typeName, &budget)
                != writer.localName(of: written.typeName, &budget)
        {
            rule = "FIELD_NAMED_TYPE_CHANGED"
        } else {
            // An imported message may differ between the versions of a reference.
            return enqueue(Pair(reader: read.typeName, writer: written.typeName))
        }
        let (new, old) = (
            readEntry == nil ? read.typeDescription : "a map",
            writtenEntry == nil ? written.typeDescription : "a map"
        )
        report(
            rule,
            path,
            "field \(read.number) is \(new) for the reader, and \(old) for the writer"
        )
    }

    /// Members count by their numbers, so renaming a oneof hides nothing.
    private mutating func compareOneofs(
        _ read: ProtobufMessage,
        _ written: ProtobufMessage,
        at path: String
    ) {
        var remaining = Set(read.fields.values.compactMap(\.oneof))
        for field in written.fields.values where read.fields[field.number] != nil {
            if let oneof = field.oneof { remaining.insert(oneof) }
        }
        for field in written.sortedFields where read.fields[field.number] == nil {
            guard let oneof = field.oneof, remaining.contains(oneof) else { continue }
            let reason = "the reader lacks field \(field.number) of the writer's oneof \(oneof)"
            report("ONEOF_FIELD_REMOVED", "\(path)/\(field.name)", reason)
        }
        // Of two fields that the writer may set together, a oneof would keep only one.
        var firstMembers: [String: ProtobufMember] = [:]
        for field in read.sortedFields {
            guard let oneof = field.oneof, let old = written.fields[field.number] else { continue }
            guard let first = firstMembers[oneof] else {
                firstMembers[oneof] = old
                continue
            }
            guard old.oneof == nil || old.oneof != first.oneof else { continue }
            report(
                old.oneof == nil && first.oneof == nil
                    ? "MULTIPLE_FIELDS_MOVED_TO_ONEOF" : "FIELD_MOVED_TO_EXISTING_ONEOF",
                "\(path)/\(field.name)",
                "the writer may set both \(first.name) and \(old.name), of which the reader's "
                    + "oneof \(oneof) keeps one"
            )
        }
    }
}

extension ProtobufTypes {
    /// A message's name without its package.
    fileprivate func localName(
        of name: String,
        _ budget: inout Budget
    ) throws(SchemaError) -> String {
        var parts = name.split(separator: ".")
        var local = parts.popLast().map(String.init) ?? ""
        while true {
            try budget.spend(reading: name)
            guard messages[parts.joined(separator: ".")] != nil, let outer = parts.popLast() else {
                return local
            }
            local = outer + "." + local
        }
    }
}

extension ProtobufKind {
    /// Equal for types that can replace each other.
    fileprivate var family: ProtobufKind {
        switch self {
        case .int32, .uint32, .uint64, .bool, .enum: .int64
        case .sint32: .sint64
        case .sfixed32: .fixed32
        case .sfixed64: .fixed64
        case .string: .bytes
        default: self
        }
    }
}

extension ProtobufMember {
    var typeDescription: String { typeName.isEmpty ? "\(kind)" : "the \(kind) \(typeName)" }

    /// The label, if the text has one.
    fileprivate var keyword: String? {
        switch label {
        case .optional: "optional"
        case .required: "required"
        case .repeated: "repeated"
        case .implicit, .oneof: nil
        }
    }
}
