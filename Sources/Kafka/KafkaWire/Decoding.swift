import Bytes

/// The building blocks of generated decoders.
///
/// `flexible` chooses between fixed lengths (-1: null) and compact ones (a varint of length + 1, 0:
/// null), as the protocol guide defines them.
extension ByteReader {
    package mutating func readBool() throws(MalformedBytes) -> Bool { try readInt8() != 0 }

    /// Whether a nullable struct is there.
    package mutating func readPresence() throws(MalformedBytes) -> Bool { try readInt8() >= 0 }

    /// A length, or `nil` for null.
    private mutating func readLength(flexible: Bool) throws(MalformedBytes) -> Int? {
        if flexible {
            let raw = try readUnsignedVarint()
            return raw == 0 ? nil : Int(raw) - 1
        }
        let length = Int(try readInt32())
        guard length >= -1 else { throw .invalidLength(Int64(length)) }
        return length == -1 ? nil : length
    }

    /// A string has at most 32,767 bytes in either form, so that one received in one form can be
    /// sent in the other.
    private mutating func readStringLength(flexible: Bool) throws(MalformedBytes) -> Int? {
        if flexible {
            let length = try readLength(flexible: true)
            if let length, length > Int(Int16.max) { throw .invalidLength(Int64(length)) }
            return length
        }
        let length = Int(try readInt16())
        guard length >= -1 else { throw .invalidLength(Int64(length)) }
        return length == -1 ? nil : length
    }

    private mutating func readWireString(_ length: Int) throws(MalformedBytes) -> String {
        try readSlice(length).withUnsafeBytes { bytes in
            bytes.allSatisfy { $0 < 0x80 }
                ? String(decoding: bytes, as: UTF8.self) : String(wireBytes: bytes)
        }
    }

    package mutating func readString(
        flexible: Bool,
        nullable: Bool,
        field: StaticString
    ) throws(MalformedBytes) -> String? {
        guard let length = try readStringLength(flexible: flexible) else {
            guard nullable else { throw .unexpectedNull(field: "\(field)") }
            return nil
        }
        return try readWireString(length)
    }

    package mutating func readString(
        flexible: Bool,
        field: StaticString
    ) throws(MalformedBytes) -> String {
        guard let length = try readStringLength(flexible: flexible) else {
            throw .unexpectedNull(field: "\(field)")
        }
        return try readWireString(length)
    }

    package mutating func readBytes(
        flexible: Bool,
        nullable: Bool,
        field: StaticString
    ) throws(MalformedBytes) -> ByteSlice? {
        guard let length = try readLength(flexible: flexible) else {
            guard nullable else { throw .unexpectedNull(field: "\(field)") }
            return nil
        }
        return try readSlice(length)
    }

    package mutating func readBytes(
        flexible: Bool,
        field: StaticString
    ) throws(MalformedBytes) -> ByteSlice {
        guard let length = try readLength(flexible: flexible) else {
            throw .unexpectedNull(field: "\(field)")
        }
        return try readSlice(length)
    }

    package mutating func readRecords(
        flexible: Bool,
        nullable: Bool,
        field: StaticString
    ) throws(MalformedBytes) -> ByteRope? {
        try readBytes(flexible: flexible, nullable: nullable, field: field).map { ByteRope($0) }
    }

    package mutating func readRecords(
        flexible: Bool,
        field: StaticString
    ) throws(MalformedBytes) -> ByteRope {
        ByteRope(try readBytes(flexible: flexible, field: field))
    }

    /// The number of elements, checked against what the bytes that are left could hold.
    package mutating func readCount(
        flexible: Bool,
        elementBytes: Int,
        nullable: Bool,
        field: StaticString
    ) throws(MalformedBytes) -> Int? {
        guard let count = try readLength(flexible: flexible) else {
            guard nullable else { throw .unexpectedNull(field: "\(field)") }
            return nil
        }
        guard count <= remaining / elementBytes else { throw .invalidLength(Int64(count)) }
        try takeElements(count)
        return count
    }

    private mutating func takeElements(_ count: Int) throws(MalformedBytes) {
        guard count <= elementsLeft else { throw .invalidLength(Int64(count)) }
        elementsLeft -= count
    }

    /// A generous limit; the protocol defines only a few tagged fields.
    private static let maxTaggedFields = 1_000

    package mutating func readTaggedFields() throws(MalformedBytes) -> [TaggedField] {
        let count = Int(try readUnsignedVarint())
        guard count <= Self.maxTaggedFields else { throw .invalidLength(Int64(count)) }
        try takeElements(count)
        var fields: [TaggedField] = []
        for _ in 0..<count {
            let tag = try readUnsignedVarint()
            let length = Int(try readUnsignedVarint())
            fields.append(TaggedField(tag: tag, data: try readSlice(length)))
        }
        return fields
    }

    package func expectEnd() throws(MalformedBytes) {
        guard remaining == 0 else { throw .trailingBytes(remaining) }
    }
}
