import Bytes
import JSONParsing

/// Turns JSON into Avro's binary encoding.
struct AvroEncoder {
    enum Source {
        /// What `AvroDecoder` prints; a union's value may also stand without its branch's name.
        case document
        /// The specification's form of defaults: no names of branches, and decimals only as bytes.
        case fieldDefault
        /// A default as Avro's Java reader uses it, without regard to logical types.
        case javaDefault
        /// A default as Apache's Python reader uses it: of a union's first branch, and numbers strictly.
        case pythonDefault

        func value(ofDefaultOf field: AvroField) -> ExactJSON? {
            self == .pythonDefault ? field.defaultValue : field.effectiveDefault
        }
    }

    /// How far the values that were written are from their JSON.
    private enum Loss: Comparable {
        case none
        /// Also for a string such as `"NaN"` that became a number.
        case roundedToDouble
        case roundedToFloat
    }

    private let definitions: [AvroDefinition]
    private var loss = Loss.none
    /// The logical type of the field that is being encoded.
    private var fieldMeaning: AvroLogicalType?
    var budget: Budget
    private(set) var output: [UInt8] = []

    init(definitions: [AvroDefinition], budget: Budget) {
        self.definitions = definitions
        self.budget = budget
    }

    mutating func encode(
        _ json: ExactJSON,
        as type: AvroType,
        from source: Source,
        depth: Int
    ) throws(SchemaError) {
        try budget.spend(depth: depth)
        switch (type, json) {
        case (.primitive(.bytes, let logical, _), _):
            try write(counted: bytes(json, logical, from: source))
        case (.primitive(let primitive, _, let properties), _):
            guard try encode(json, as: primitive, from: source) else {
                let logical = ExactJSON.object(properties)["logicalType"]?.stringValue
                try budget.spend(properties.count / 16)
                throw Self.expected(
                    primitive.rawValue + (logical.map { " (\(excerpt($0)))" } ?? ""),
                    json
                )
            }
        case (.array(let type, _), .array(let items)):
            if !items.isEmpty { write(Int64(items.count)) }
            for (position, item) in items.enumerated() {
                do { try encode(item, as: type, from: source, depth: depth + 1) } catch {
                    throw error.within(position)
                }
            }
            write(0)
        case (.map(let type, _), .object(let members)):
            if !members.isEmpty { write(Int64(members.count)) }
            for (key, value) in members {
                try write(counted: key.utf8)
                do { try encode(value, as: type, from: source, depth: depth + 1) } catch {
                    throw error.within(key)
                }
            }
            write(0)
        case (.union(let branches), _):
            try encode(json, anyOf: branches, from: source, depth: depth)
        case (.named(let index), _):
            try encode(json, as: definitions[index], from: source, depth: depth)
        default: throw Self.expected(type.label(in: definitions), json)
        }
    }

    /// Why the field's default cannot be used; `nil` also if it has none.
    static func fault(
        ofDefaultOf field: AvroField,
        as source: Source,
        in definitions: [AvroDefinition],
        depth: Int,
        _ budget: inout Budget
    ) throws(SchemaError) -> SchemaError? {
        guard let value = source.value(ofDefaultOf: field) else { return nil }
        var encoder = AvroEncoder(definitions: definitions, budget: budget)
        encoder.fieldMeaning = field.meaning
        defer { budget = encoder.budget }
        do {
            try encoder.encode(value, as: field.type, from: source, depth: depth)
            return nil
        } catch {
            guard error.kind == .invalidData else { throw error }
            return error
        }
    }

    /// Returns whether the value is one of that type.
    private mutating func encode(
        _ json: ExactJSON,
        as type: AvroType.Primitive,
        from source: Source
    ) throws(SchemaError) -> Bool {
        if case .number(let digits) = json { try budget.spend(digits.utf8.count / 64) }
        switch (type, json) {
        case (.null, .null): break
        case (.boolean, .bool(let flag)): output.append(flag ? 1 : 0)
        case (.string, .string(let text)): try write(counted: text.utf8)
        case (.int, .number(let digits)), (.long, .number(let digits)):
            guard source != .pythonDefault || Int64(digits) != nil else { return false }
            let exact =
                Int64(digits) ?? DecimalNumber(digits).scaled(by: 0).flatMap { Int64(exactly: $0) }
            guard let exact, type == .long || Int32(exactly: exact) != nil else { return false }
            write(exact)
        case (.float, _):
            guard let value: Float = try real(json, type, from: source) else { return false }
            write(littleEndian: value.bitPattern)
        case (.double, _):
            guard let value: Double = try real(json, type, from: source) else { return false }
            write(littleEndian: value.bitPattern)
        default: return false
        }
        return true
    }

    private mutating func encode(
        _ json: ExactJSON,
        as definition: AvroDefinition,
        from source: Source,
        depth: Int
    ) throws(SchemaError) {
        switch (definition.shape, json) {
        case (.record(let fields, let positions), .object(let members)):
            try budget.spend(fields.count / 16)
            var values = [ExactJSON?](repeating: nil, count: fields.count)
            for (name, value) in members {
                if let position = positions.position(of: name) {
                    // Two spellings in Unicode are different keys, but one name.
                    guard values[position] == nil else {
                        throw SchemaError.data("a repeated key").within(name)
                    }
                    values[position] = value
                } else if source == .document {
                    throw SchemaError.data("\(excerpt(definition.name.full)) has no such field")
                        .within(name)
                }
            }
            try budget.spend(members.count / 4)
            let outer = fieldMeaning
            defer { fieldMeaning = outer }
            for (field, given) in zip(fields, values) {
                fieldMeaning = field.meaning
                let fallback =
                    source.value(ofDefaultOf: field)
                do throws(SchemaError) {
                    guard let value = given ?? fallback else {
                        throw .data("the field is missing and has no default")
                    }
                    try encode(
                        value,
                        as: field.type,
                        from: given == nil && source == .document ? .fieldDefault : source,
                        depth: depth + 1
                    )
                } catch {
                    throw error.within(field.name)
                }
            }
        case (.enumeration(_, let positions, _), .string(let symbol)):
            guard let position = positions.position(of: symbol) else {
                throw Self.expected("a symbol of \(definition.name.full)", json)
            }
            write(Int64(position))
        case (.fixed(let size, let logical), _):
            let bytes = try bytes(json, logical, from: source)
            // A decimal is extended by its sign.
            let padding = if case .number = json { max(0, size - bytes.count) } else { 0 }
            guard padding + bytes.count == size else { throw Self.expected("\(size) bytes", json) }
            try write(repeatElement((bytes.first ?? 0) < 0x80 ? 0 : 0xff, count: padding))
            try write(bytes)
        default: throw Self.expected(definition.name.full, json)
        }
    }

    private mutating func encode(
        _ json: ExactJSON,
        anyOf branches: [AvroType],
        from source: Source,
        depth: Int
    ) throws(SchemaError) {
        try budget.spend(branches.count / 8)
        if source == .document, let members = json.members, members.count == 1,
            let index = branches.firstIndex(where: { $0.label(in: definitions) == members[0].name })
        {
            write(Int64(index))
            return try encode(members[0].value, as: branches[index], from: source, depth: depth + 1)
        }
        if source == .pythonDefault, let first = branches.first {
            do {
                write(0)
                return try encode(json, as: first, from: source, depth: depth)
            } catch {
                guard error.kind == .invalidData else { throw error }
                throw .data("\(error); put the default's type first in the union")
            }
        }
        // The first branch that loses nothing, or else the first of those that lose least.
        let (start, before) = (output.count, loss)
        defer { loss = max(before, loss) }
        var best: (loss: Loss, bytes: [UInt8])?
        var failures: [SchemaError] = []
        var decimalFailure: SchemaError?
        for (index, branch) in branches.enumerated() where branch.isNull == json.isNull {
            do {
                loss = .none
                write(Int64(index))
                try encode(json, as: branch, from: source, depth: depth)
                if loss == .none { return }
                try budget.spend((output.count - start) / 64)
                if best.map({ loss < $0.loss }) ?? true { best = (loss, Array(output[start...])) }
            } catch {
                guard error.kind == .invalidData else { throw error }
                failures.append(error)
                if isDecimal(branch), case .number = json { decimalFailure = error }
            }
            output.removeSubrange(start...)
        }
        if let best {
            // A number that does not fit the decimal branch is not rounded into another branch.
            if let decimalFailure { throw decimalFailure }
            loss = best.loss
            return output += best.bytes
        }
        if failures.count == 1 { throw failures[0] }
        let labels = branches.prefix(20).map { $0.label(in: definitions) }
        throw Self.expected("one of " + labels.joined(separator: ", "), json)
    }

    private func isDecimal(_ type: AvroType) -> Bool {
        if case .named(let index) = type, case .fixed(_, .decimal) = definitions[index].shape {
            return true
        }
        return if case .primitive(_, .decimal, _) = type { true } else { false }
    }

    private mutating func bytes(
        _ json: ExactJSON,
        _ declared: AvroLogicalType?,
        from source: Source
    ) throws(SchemaError) -> [UInt8] {
        let logical =
            source == .document || source == .fieldDefault ? declared ?? fieldMeaning : nil
        if let logical, source == .document, let bytes = try bytes(json, meaning: logical) {
            return bytes
        }
        try budget.spend((json.stringValue?.utf8.count ?? 0) / 64)
        let scalars = json.stringValue?.unicodeScalars
        let bytes = scalars.flatMap { all in
            all.allSatisfy { $0.value <= 0xff } ? all.map { UInt8($0.value) } : nil
        }
        if let bytes, logical?.mayBeTyped(bytes) != true { return bytes }
        guard let logical, source == .document || bytes != nil else {
            throw Self.expected("bytes, as a string of characters up to U+00FF", json)
        }
        throw .data(
            source == .document
                ? "expected \(logical), found \(json.summary); \(logical.remedy)"
                : "the default \(json.summary) looks like text, but counts as the bytes of a \(logical)"
        )
    }

    /// `nil` unless the value has one of the logical type's own forms.
    private mutating func bytes(
        _ json: ExactJSON,
        meaning logical: AvroLogicalType
    ) throws(SchemaError) -> [UInt8]? {
        switch (logical, json) {
        case (_, .object(let members)) where members.count == 1:
            guard let digits = json["hex"]?.stringValue else { return nil }
            try budget.spend(digits.utf8.count / 64)
            return [UInt8](hexadecimal: digits.utf8)
        case (.uuid, .string(let text)): return AvroLogicalType.bytes(uuid: text)
        case (.decimal(let precision, let scale), .number(let digits)):
            let number = try decimal(digits, scale: scale, logical)
            guard number.precision <= precision else { throw Self.expected("\(logical)", json) }
            return number.bytes
        case (.bigDecimal, .number(let digits)):
            let number = try decimal(digits, scale: nil, logical)
            var inner = AvroEncoder(definitions: [], budget: budget)
            try inner.write(counted: number.bytes)
            inner.write(Int64(number.scale))
            return inner.output
        default: return nil
        }
    }

    private mutating func decimal(
        _ digits: String,
        scale: Int?,
        _ logical: AvroLogicalType
    ) throws(SchemaError) -> AvroDecimal {
        try budget.spend(digits.utf8.count / 64)
        guard let number = AvroDecimal(literal: digits, scale: scale) else {
            throw .data(
                "\(logical) cannot hold \(excerpt(digits)): it has too many decimals, "
                    + "or more than \(AvroDecimal.maxDigits) digits"
            )
        }
        try budget.spend(number.precision / 64)
        return number
    }

    /// A fraction is rounded to the nearest value, as it must be for 0.1, but never to zero.
    private mutating func real<Real: BinaryFloatingPoint & LosslessStringConvertible>(
        _ json: ExactJSON,
        _ type: AvroType.Primitive,
        from source: Source
    ) throws(SchemaError) -> Real? {
        guard case .number(let digits) = json else {
            guard source != .pythonDefault else { return nil }
            if source == .document { loss = max(loss, .roundedToDouble) }
            switch json.stringValue {
            case "NaN": return Real.nan
            case "Infinity": return Real.infinity
            case "-Infinity": return -Real.infinity
            default: return nil
            }
        }
        guard let value = Real(digits), value.isFinite else { return nil }
        if source == .pythonDefault, Int64(digits) != nil {
            throw .data("write \(digits) as \(digits).0")
        }
        // Every reader rounds a default.
        guard source == .document else { return value }
        if try Rounding(of: digits, to: value) == .fraction {
            loss = max(loss, type == .float ? .roundedToFloat : .roundedToDouble)
        }
        return value
    }

    private static func expected(_ type: String, _ json: ExactJSON) -> SchemaError {
        .data("expected \(excerpt(type)), found \(json.summary)")
    }

    private mutating func write(_ value: Int64) {
        var zigzag = UInt64(bitPattern: value << 1 ^ value >> 63)
        while zigzag >= 0x80 {
            output.append(UInt8(truncatingIfNeeded: zigzag) | 0x80)
            zigzag >>= 7
        }
        output.append(UInt8(zigzag))
    }

    private mutating func write(littleEndian value: some FixedWidthInteger) {
        withUnsafeBytes(of: value.littleEndian) { output += $0 }
    }

    private mutating func write(counted bytes: some Collection<UInt8>) throws(SchemaError) {
        write(Int64(bytes.count))
        try write(bytes)
    }

    /// Defaults and padding can make the payload much larger than its JSON.
    private mutating func write(_ bytes: some Collection<UInt8>) throws(SchemaError) {
        guard output.count + bytes.count <= budget.limits.payloadBytes else {
            throw .limit("the payload has more than \(budget.limits.payloadBytes) bytes")
        }
        try budget.spend(bytes.count / 64)
        output += bytes
    }
}
