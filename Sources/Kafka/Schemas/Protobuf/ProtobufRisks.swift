/// Finds the compatible changes after which a reader may get other values than were written.
struct ProtobufRisks {
    private let reader: ProtobufTypes
    private let writer: ProtobufTypes
    private var budget: Budget
    private(set) var found: [Incompatibility] = []

    init(reader: ProtobufTypes, writer: ProtobufTypes, limits: SchemaLimits) {
        self.reader = reader
        self.writer = writer
        budget = Budget(limits)
    }

    private mutating func report(_ rule: String, _ path: String, _ reason: String) {
        guard found.count < budget.limits.incompatibilities else { return }
        found.append(Incompatibility(rule: rule, path: path, reason: reason))
    }

    mutating func compareFields(
        _ read: ProtobufMessage,
        _ written: ProtobufMessage,
        at path: String
    ) throws(SchemaError) {
        for field in read.sortedFields {
            try budget.spend(reading: field.name)
            let old = written.fields[field.number]
            if let number = written.byName[PropertyName(field.name)], number != field.number,
                written.fields[number]?.name == field.name
            {
                report(
                    "FIELD_NUMBER_CHANGED",
                    "\(path)/\(field.name)",
                    "it is field \(field.number) for the reader and \(number) for the writer, so the "
                        + "reader gets \(old.map { "the value of \($0.name)" } ?? "no value")"
                )
            }
            guard let old, old.isRepeated, !field.isRepeated else { continue }
            let result =
                old.isPacked
                ? "skips its values"
                : old.kind.isMessage ? "merges its messages" : "keeps only its last value"
            report(
                "REPEATED_FIELD_READ_AS_SINGLE",
                "\(path)/\(field.name)",
                "field \(field.number) is repeated only for the writer, so the reader \(result)"
            )
        }
    }

    /// The two types can replace each other on the wire.
    mutating func compareScalars(
        _ read: ProtobufMember,
        _ written: ProtobufMember,
        at path: String
    ) throws(SchemaError) {
        let values = writer.enums[written.typeName]
        if let values, let known = reader.enums[read.typeName] {
            return try compareEnums(known, values, at: path)
        }
        let change =
            "the reader has \(read.typeDescription) and the writer \(written.typeDescription)"
        if read.kind == .string, written.kind == .bytes {
            let reason = "\(change), so the reader fails on bytes that are not UTF-8"
            return report("BYTES_READ_AS_STRING", path, reason)
        }
        guard let range = read.kind.range, let widest = written.kind.range else { return }
        try budget.spend(values?.names.count ?? 0)
        let numbers =
            values?.names.keys.map { Int128($0) } ?? [widest.lowerBound, widest.upperBound]
        if !numbers.allSatisfy(range.contains) {
            report(
                "NUMBER_RANGE_NARROWED",
                path,
                "\(change), so a number outside \(range.lowerBound) to \(range.upperBound) is "
                    + "read as another"
            )
        } else if read.kind == .enum {
            report("ENUM_VALUE_MISSING", path, "\(change), so a number may have no name")
        }
    }

    private mutating func compareEnums(
        _ read: ProtobufEnum,
        _ written: ProtobufEnum,
        at path: String
    ) throws(SchemaError) {
        for (number, name) in written.names.sorted(by: { $0.key < $1.key }) {
            try budget.spend(reading: name)
            if let other = read.numbers[name], other != number {
                let reason = "\(name) is \(other) for the reader, and \(number) for the writer"
                report("ENUM_VALUE_NUMBER_CHANGED", path, reason)
            } else if read.names[number] == nil {
                let reason = "the reader has no name for the writer's \(name) = \(number)"
                report("ENUM_VALUE_MISSING", path, reason)
            }
        }
    }
}

extension ProtobufKind {
    /// The integers that the type holds.
    fileprivate var range: ClosedRange<Int128>? {
        switch self {
        case .bool: 0...1
        case .int32, .sint32, .sfixed32, .enum: Int128(Int32.min)...Int128(Int32.max)
        case .uint32, .fixed32: 0...Int128(UInt32.max)
        case .int64, .sint64, .sfixed64: Int128(Int64.min)...Int128(Int64.max)
        case .uint64, .fixed64: 0...Int128(UInt64.max)
        case .double, .float, .string, .bytes, .message, .group: nil
        }
    }
}
