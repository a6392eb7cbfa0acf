import ProtobufWire

/// A field's type.
///
/// The raw value is its number in descriptors.
enum ProtobufKind: UInt64, Sendable {
    case double = 1
    case float, int64, uint64, int32, fixed64, fixed32, bool, string, group, message, bytes
    case uint32, `enum`, sfixed32, sfixed64, sint32, sint64

    enum WireType: UInt64 {
        case varint, fixed64, bytes, groupStart, groupEnd, fixed32
    }

    var wireType: WireType {
        switch self {
        case .int32, .int64, .uint32, .uint64, .sint32, .sint64, .bool, .enum: .varint
        case .double, .fixed64, .sfixed64: .fixed64
        case .float, .fixed32, .sfixed32: .fixed32
        case .string, .bytes, .message: .bytes
        case .group: .groupStart
        }
    }

    /// Whether a repeated field may be packed.
    var isNumeric: Bool { wireType != .bytes && self != .group }

    var isMessage: Bool { self == .message || self == .group }
}

struct ProtobufMember: Sendable {
    enum Label: Sendable {
        /// proto3's default, with which a zero is the same as no value.
        case implicit
        case optional, required, repeated
        case oneof(String)
    }

    /// For an extension, its full name in brackets.
    let name: String
    let jsonName: String
    let number: UInt32
    let kind: ProtobufKind
    /// The full name of a message or an enum; otherwise empty.
    let typeName: String
    let label: Label
    let isPacked: Bool

    var isImplicit: Bool { if case .implicit = label { !kind.isMessage } else { false } }
    var isExtension: Bool { name.hasPrefix("[") }
    var isRequired: Bool { if case .required = label { true } else { false } }
    var isRepeated: Bool { if case .repeated = label { true } else { false } }
    var oneof: String? { if case .oneof(let name) = label { name } else { nil } }
}

struct ProtobufMessage: Sendable {
    let name: String
    /// The path to it, if the schema's own file defines it.
    let indexes: [Int]?
    let nested: [String]
    let isMapEntry: Bool
    let wellKnown: WellKnownType?
    private(set) var fields: [UInt32: ProtobufMember] = [:]
    private(set) var byName: [PropertyName: UInt32] = [:]
    private var byJSONName: [PropertyName: [UInt32]] = [:]
    private(set) var required: [ProtobufMember] = []

    init(
        name: String,
        indexes: [Int]?,
        nested: [String],
        isMapEntry: Bool,
        wellKnown: WellKnownType?
    ) {
        (self.name, self.indexes, self.nested) = (name, indexes, nested)
        (self.isMapEntry, self.wellKnown) = (isMapEntry, wellKnown)
    }

    /// By its declared name, or else by its JSON name.
    func field(named given: String) throws(SchemaError) -> ProtobufMember {
        let key = PropertyName(given)
        if let field = byName[key].flatMap({ fields[$0] }) { return field }
        let found = (byJSONName[key] ?? []).prefix(2).compactMap { fields[$0] }
        guard let field = found.first else { throw .data("\(name) has no field \(excerpt(given))") }
        guard found.count == 1 else {
            throw .data(
                "\(excerpt(given)) is the JSON name of both \(field.name) and \(found[1].name); "
                    + "give the declared name"
            )
        }
        return field
    }

    var sortedFields: [ProtobufMember] { fields.values.sorted { $0.number < $1.number } }

    mutating func add(_ field: ProtobufMember) {
        guard fields[field.number] == nil else { return }
        fields[field.number] = field
        byName[PropertyName(field.name)] = field.number
        byJSONName[PropertyName(field.jsonName), default: []].append(field.number)
        if field.isRequired { required.append(field) }
    }
}

struct ProtobufEnum: Sendable {
    /// The first name of each number, if it has aliases.
    var names: [Int32: String] = [:]
    var numbers: [String: Int32] = [:]
}

/// The messages and enums of a linked file and its imports, by full name.
struct ProtobufTypes: Sendable {
    private(set) var package = ""
    /// The messages at the top of the schema's own file.
    private(set) var topLevel: [String] = []
    private(set) var messages: [String: ProtobufMessage] = [:]
    private(set) var enums: [String: ProtobufEnum] = [:]

    private struct File {
        let name: String
        let isProto3: Bool
        var extensions: [(extendee: String, field: ProtobufMember)] = []
    }

    /// From `FileDescriptorProto`s, whose field numbers are used below.
    init(file: DescriptorElement, imports: [DescriptorElement]) throws(ProtobufError) {
        for imported in imports { _ = try add(imported, indexes: nil) }
        package = file.string(2)
        topLevel = try add(file, indexes: [])
    }

    func message(of field: ProtobufMember) throws(SchemaError) -> ProtobufMessage {
        guard let message = messages[field.typeName] else {
            throw .schema("the type \(field.typeName) is not defined")
        }
        return message
    }

    /// The fields of a map's entries; `nil` for any other field.
    func entry(of field: ProtobufMember) -> (key: ProtobufMember, value: ProtobufMember)? {
        guard field.isRepeated, let entry = messages[field.typeName], entry.isMapEntry,
            let key = entry.fields[1], let value = entry.fields[2]
        else { return nil }
        return (key, value)
    }

    /// The message that the type URL of an `Any` names.
    func message(at url: String) -> ProtobufMessage? {
        let name = url.utf8.reversed().prefix { $0 != UInt8(ascii: "/") }.reversed()
        // Names are ASCII. `String` would take other spellings as equal, and normalize them first.
        guard name.allSatisfy({ $0 < 0x80 }) else { return nil }
        return messages[String(decoding: name, as: UTF8.self)]
    }

    private mutating func add(
        _ element: DescriptorElement,
        indexes: [Int]?
    ) throws(ProtobufError) -> [String] {
        var file = File(name: element.string(1), isProto3: element.string(12) == "proto3")
        let prefix = element.string(2).isEmpty ? "" : element.string(2) + "."
        let names = try add(definitionsOf: element, at: (4, 5, 7), prefix, indexes, &file)
        for (extendee, field) in file.extensions { messages[extendee]?.add(field) }
        return names
    }

    /// Returns the names of the messages.
    private mutating func add(
        definitionsOf scope: DescriptorElement,
        at numbers: (messages: UInt32, enums: UInt32, extensions: UInt32),
        _ prefix: String,
        _ indexes: [Int]?,
        _ file: inout File
    ) throws(ProtobufError) -> [String] {
        for element in try scope.children(numbers.enums) {
            var type = ProtobufEnum()
            for value in try element.children(2) {
                let number = Int32(truncatingIfNeeded: value.number(2) ?? 0)
                type.numbers[value.string(1)] = number
                if type.names[number] == nil { type.names[number] = value.string(1) }
            }
            enums[prefix + element.string(1)] = type
        }
        for element in try scope.children(numbers.extensions) {
            let name = "[\(prefix)\(element.string(1))]"
            let field = try Self.field(element, extensionName: name, oneofs: [], file)
            file.extensions.append((String(element.string(2).dropFirst()), field))
        }
        var names: [String] = []
        for (index, element) in try scope.children(numbers.messages).enumerated() {
            let name = prefix + element.string(1)
            let path = indexes.map { $0 + [index] }
            var message = ProtobufMessage(
                name: name,
                indexes: path,
                nested: try add(definitionsOf: element, at: (3, 4, 6), name + ".", path, &file),
                isMapEntry: try element.isMapEntry,
                wellKnown: WellKnownType(file: file.name, message: element.string(1))
            )
            let oneofs = try element.children(8).map { $0.string(1) }
            for field in try element.children(2) {
                message.add(try Self.field(field, extensionName: nil, oneofs: oneofs, file))
            }
            messages[name] = message
            names.append(name)
        }
        return names
    }

    private static func field(
        _ element: DescriptorElement,
        extensionName: String?,
        oneofs: [String],
        _ file: File
    ) throws(ProtobufError) -> ProtobufMember {
        guard let kind = ProtobufKind(rawValue: element.number(5) ?? 0) else {
            throw .invalid("type")
        }
        let label: ProtobufMember.Label =
            switch (element.number(4), element.number(9)) {
            case (2, _): .required
            case (3, _): .repeated
            // proto3's `optional` is a oneof of one field.
            case _ where element.number(17) == 1: .optional
            case (_, let index?) where index < oneofs.count: .oneof(oneofs[Int(index)])
            default: file.isProto3 && extensionName == nil ? .implicit : .optional
            }
        let packed = try element.children(8).first?.number(2)
        let (name, jsonName) = (element.string(1), element.string(10))
        return ProtobufMember(
            name: extensionName ?? name,
            jsonName: extensionName ?? (jsonName.isEmpty ? camelCase(name) : jsonName),
            number: UInt32(truncatingIfNeeded: element.number(3) ?? 0),
            kind: kind,
            typeName: String(element.string(6).dropFirst()),
            label: label,
            isPacked: kind.isNumeric && (packed.map { $0 == 1 } ?? file.isProto3)
        )
    }
}
