import JSONParsing

/// The `ValueType`s of Avro's types.
struct AvroMapping: ValueMapping {
    enum Source {
        case type(AvroType)
        /// One of the three numbers of a `duration`.
        case durationPart
    }

    /// A `size` is that of a `fixed`.
    enum Form: Sendable {
        case null, boolean, int, long, float, double, string, uuid, durationPart, bigDecimal
        case bytes(size: Int?)
        case symbol([String])
        case decimal(size: Int?, precision: Int)
        case decimalText(size: Int?, scale: Int)
        case date
        case time(microsPerUnit: Int64, allowed: ClosedRange<Int64>)
        case record, array, map
        /// For each branch its field, or `nil` for null.
        case union([Int?])
        case json(AvroType)
    }

    struct Step: Sendable {
        let form: Form
        /// For a union with at most one type besides null, which branches are null.
        var nullBranches: [Bool]?
    }

    let definitions: [AvroDefinition]

    func textStep(for source: Source) -> Step {
        guard case .type(let type) = source else { return Step(form: .durationPart) }
        let (inner, nullBranches) = Self.unwrapped(type)
        return Step(form: .json(inner), nullBranches: nullBranches)
    }

    func outline(of source: Source, _ budget: inout Budget) throws(SchemaError) -> Outline? {
        guard case .type(let type) = source else { return leaf(.durationPart, .long) }
        let (inner, nullBranches) = Self.unwrapped(type)
        var outline = try outline(of: inner, &budget)
        outline.step.nullBranches = nullBranches
        if case .union = type { outline.isUnion = true }
        return outline
    }

    private static func unwrapped(_ type: AvroType) -> (AvroType, nullBranches: [Bool]?) {
        guard case .union(let branches) = type,
            branches.count < 2 || branches.count == 2 && branches.contains(where: \.isNull)
        else { return (type, nil) }
        return (branches.first { !$0.isNull } ?? .primitive(.null, nil, []), branches.map(\.isNull))
    }

    private func leaf(_ form: Form, _ leaf: ValueType.Leaf) -> Outline {
        Outline(Step(form: form), .leaf(leaf))
    }

    private func outline(of type: AvroType, _ budget: inout Budget) throws(SchemaError) -> Outline {
        switch type {
        // A string, because a field of type null most often becomes an optional string.
        case .primitive(.null, _, _): return leaf(.null, .string)
        case .primitive(.boolean, _, _): return leaf(.boolean, .boolean)
        case .primitive(.float, _, _): return leaf(.float, .float)
        case .primitive(.double, _, _): return leaf(.double, .double)
        case .primitive(.string, _, _): return leaf(.string, .string)
        case .primitive(.bytes, let logical, _): return bytes(size: nil, logical)
        case .primitive(let integer, _, let properties):
            if let time = AvroTimeUnit(of: integer, properties).flatMap(time) { return time }
            return integer == .int ? leaf(.int, .int) : leaf(.long, .long)
        case .array(let items, _): return Outline(Step(form: .array), .list(.type(items)))
        case .map(let values, _):
            let key = Source.type(.primitive(.string, nil, []))
            return Outline(Step(form: .map), .map(key: key, value: .type(values)))
        case .union(let branches):
            try budget.spend(branches.count)
            return union(branches)
        case .named(let index):
            switch definitions[index].shape {
            case .enumeration(let symbols, _, _): return leaf(.symbol(symbols), .string)
            case .fixed(let size, let logical): return bytes(size: size, logical)
            case .record(let fields, _):
                try budget.spend(fields.count)
                let outlined = fields.map {
                    Outline.Field(name: $0.name, aliases: $0.aliases, source: .type($0.type))
                }
                return Outline(Step(form: .record), .record(outlined), identity: index)
            }
        }
    }

    /// A branch's field has the name of its type, with the namespace only where two would clash.
    private func union(_ branches: [AvroType]) -> Outline {
        let names = branches.map { branch in
            guard case .named(let index) = branch else { return branch.label(in: definitions) }
            return definitions[index].name.simple
        }
        let uses = Dictionary(names.map { ($0, 1) }, uniquingKeysWith: +)
        var (fields, positions) = ([Outline.Field](), [Int?]())
        for (branch, name) in zip(branches, names) {
            positions.append(branch.isNull ? nil : fields.count)
            guard !branch.isNull else { continue }
            let unique = uses[name] == 1 ? name : branch.label(in: definitions)
            fields.append(Outline.Field(name: unique, source: .type(branch)))
        }
        return Outline(Step(form: .union(positions)), .record(fields))
    }

    /// `nil` for nanoseconds, which only a long holds.
    private func time(_ unit: AvroTimeUnit) -> Outline? {
        let (perSecond, seconds) = (unit.unitsPerSecond, ProtobufTime.timestampSeconds)
        guard perSecond <= 1_000_000 else { return nil }
        func form(from first: Int64, to last: Int64) -> Form {
            let allowed = (first * perSecond)...((last + 1) * perSecond - 1)
            return .time(microsPerUnit: 1_000_000 / perSecond, allowed: allowed)
        }
        let timestamp = form(from: seconds.lowerBound, to: seconds.upperBound)
        return switch unit.kind {
        case .date: leaf(.date, .date)
        case .timeOfDay: leaf(form(from: 0, to: 86_399), .time)
        case .instant: leaf(timestamp, .timestamptz)
        case .localTime: leaf(timestamp, .timestamp)
        }
    }

    private func bytes(size: Int?, _ logical: AvroLogicalType?) -> Outline {
        switch logical {
        case .decimal(let precision, let scale) where precision <= 38:
            let type = ValueType.Leaf.decimal(precision: precision, scale: scale)
            return leaf(.decimal(size: size, precision: precision), type)
        case .decimal(_, let scale): return leaf(.decimalText(size: size, scale: scale), .string)
        case .bigDecimal: return leaf(.bigDecimal, .string)
        case .uuid: return leaf(.uuid, .string)
        case .duration:
            let fields = ["months", "days", "milliseconds"].map {
                Outline.Field(name: $0, source: .durationPart)
            }
            return Outline(Step(form: .record), .record(fields))
        case .invalidDecimal, nil: return leaf(.bytes(size: size), .binary)
        }
    }
}
