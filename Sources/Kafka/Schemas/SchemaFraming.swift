/// The 16 bytes that name a schema in every registry.
package struct SchemaGUID: Sendable, Hashable, CustomStringConvertible {
    /// Not a `UInt128`: Swift 6.3 put a struct that held one at an address that it then read as
    /// aligned to 16 bytes, which crashed.
    private let high: UInt64
    private let low: UInt64

    private var value: UInt128 { UInt128(high) << 64 | UInt128(low) }

    private init(value: UInt128) {
        (high, low) = (UInt64(value >> 64), UInt64(truncatingIfNeeded: value))
    }

    package init?(bytes: some Collection<UInt8>) {
        guard bytes.count == 16 else { return nil }
        self.init(value: bytes.reduce(0) { $0 << 8 | UInt128($1) })
    }

    /// From the form of a UUID.
    package init?(_ text: String) {
        let digits = String(decoding: text.utf8.filter { $0 != UInt8(ascii: "-") }, as: UTF8.self)
        guard let value = UInt128(digits, radix: 16) else { return nil }
        self.init(value: value)
        guard description == text.lowercased() else { return nil }
    }

    package var bytes: [UInt8] {
        (0..<16).map { UInt8(truncatingIfNeeded: value >> (120 - 8 * $0)) }
    }

    package var description: String {
        var text = ""
        for digit in 0..<32 {
            if [8, 12, 16, 20].contains(digit) { text += "-" }
            text += String((value >> (124 - 4 * digit)) & 15, radix: 16)
        }
        return text
    }
}

/// How a record names its schema: 0 and a big-endian id, or 1 and a GUID.
package enum SchemaIdentifier: Sendable, Hashable {
    case id(Int32)
    case guid(SchemaGUID)

    /// The identifier that `bytes` begin with.
    ///
    /// Allocates nothing.
    package init?(prefixOf bytes: some Collection<UInt8>) {
        let rest = bytes.dropFirst()
        if bytes.first == 0, rest.count >= 4 {
            self = .id(rest.prefix(4).reduce(0) { $0 << 8 | Int32($1) })
        } else if bytes.first == 1, let guid = SchemaGUID(bytes: rest.prefix(16)) {
            self = .guid(guid)
        } else {
            return nil
        }
    }

    /// The bytes that precede a payload, or begin a header's value.
    package var bytes: [UInt8] {
        switch self {
        case .id(let id): [0] + [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: id >> $0) }
        case .guid(let guid): [1] + guid.bytes
        }
    }
}

/// The key or the value of a record.
///
/// The raw value begins the names of its options and JSON members.
package enum RecordPart: String, CaseIterable, Sendable {
    case key, value

    /// The header that may name the part's schema.
    package var schemaHeader: String {
        self == .key ? FramedPayload.keyHeader : FramedPayload.valueHeader
    }

    /// The subject that is named after the topic.
    package func subject(of topic: String) -> String { "\(topic)-\(rawValue)" }
}

/// A record's key or value, split into the schema's identifier and what `Schema.decode` takes.
package struct FramedPayload: Sendable, Equatable {
    package static let keyHeader = "__key_schema_id"
    package static let valueHeader = "__value_schema_id"

    package let identifier: SchemaIdentifier
    package let payload: ArraySlice<UInt8>

    /// `nil` if no schema is named.
    ///
    /// `header` is the value of the record's last header for this part.
    package init?(_ bytes: [UInt8], header: [UInt8]? = nil) {
        guard let identifier = SchemaIdentifier(prefixOf: header ?? bytes) else { return nil }
        self.identifier = identifier
        let rest = (header ?? bytes).dropFirst(identifier.bytes.count)
        // Protobuf's message indexes follow the identifier, also in a header.
        payload = header == nil ? rest : rest + bytes
    }
}
