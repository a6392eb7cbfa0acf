/// The `ValueType`s of Protobuf's fields.
struct ProtobufMapping: ValueMapping {
    struct Source: Sendable {
        enum Role {
            /// All that a message has of the field.
            case field
            /// An element of a list, a map's key or value, or the root, which is never null.
            case element
        }

        let field: ProtobufMember
        let role: Role

        var isList: Bool { role == .field && field.isRepeated }
    }

    enum Form: Sendable {
        case scalar(ProtobufKind)
        case symbol([Int32: String])
        case wrapper(ProtobufMessage, ProtobufKind)
        case timestamp(ProtobufMessage)
        case message(ProtobufMessage)
        case list
        /// With the type of its entries.
        case map(ProtobufMessage)
        case json(Source)
    }

    struct Step: Sendable {
        let form: Form
        let number: UInt32
        /// Whether a missing value is null, and not the type's default.
        let hasPresence: Bool

        init(_ form: Form, for source: Source) {
            (self.form, number) = (form, source.field.number)
            hasPresence = source.role == .field && !source.isList && !source.field.isImplicit
        }
    }

    let types: ProtobufTypes

    static func root(_ message: String) -> Source {
        let field = ProtobufMember(
            name: "",
            jsonName: "",
            number: 0,
            kind: .message,
            typeName: message,
            label: .optional,
            isPacked: false
        )
        return Source(field: field, role: .element)
    }

    func textStep(for source: Source) -> Step { Step(.json(source), for: source) }

    func outline(of source: Source, _ budget: inout Budget) throws(SchemaError) -> Outline? {
        let field = source.field
        func made(_ form: Form, _ shape: Outline.Shape) -> Outline {
            Outline(Step(form, for: source), shape)
        }
        if source.isList {
            guard let (key, value) = types.entry(of: field) else {
                return made(.list, .list(Source(field: field, role: .element)))
            }
            let shape = Outline.Shape.map(
                key: Source(field: key, role: .element),
                value: Source(field: value, role: .element)
            )
            return made(.map(try types.message(of: field)), shape)
        }
        if field.kind == .enum {
            return made(.symbol(types.enums[field.typeName]?.names ?? [:]), .leaf(.string))
        }
        if let leaf = Self.leaf(of: field.kind) { return made(.scalar(field.kind), .leaf(leaf)) }
        let message = try types.message(of: field)
        switch message.wellKnown {
        case .timestamp: return made(.timestamp(message), .leaf(.timestamptz))
        case .value: return nil
        case .single:
            guard let kind = message.fields[1]?.kind, let leaf = Self.leaf(of: kind) else {
                return nil
            }
            return made(.wrapper(message, kind), .leaf(leaf))
        case .any, .duration, .fieldMask, nil:
            try budget.spend(message.fields.count)
            let fields = message.sortedFields.map {
                Outline.Field(
                    name: $0.name,
                    number: $0.number,
                    source: Source(field: $0, role: .field)
                )
            }
            var outline = made(.message(message), .record(fields))
            outline.identity = message.name
            return outline
        }
    }

    private static func leaf(of kind: ProtobufKind) -> ValueType.Leaf? {
        switch kind {
        case .bool: .boolean
        case .int32, .sint32, .sfixed32: .int
        case .int64, .sint64, .sfixed64, .uint32, .fixed32: .long
        case .uint64, .fixed64: .decimal(precision: 20, scale: 0)
        case .float: .float
        case .double: .double
        case .string: .string
        case .bytes: .binary
        case .enum, .message, .group: nil
        }
    }
}
