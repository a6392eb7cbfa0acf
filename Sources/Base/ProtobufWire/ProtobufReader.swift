import Bytes

/// Why bytes are not the protobuf message they should be.
package enum ProtobufError: Error, Equatable, Sendable {
    case truncated
    case overlongVarint
    case invalidTag(UInt64)
    case unmatchedGroup
    case invalidUTF8
    /// More repeated elements than a message may have.
    case tooManyElements(limit: Int)
    /// A required field is missing, or an enumeration has an unknown number.
    case invalid(String)
}

/// A field in its wire form; its number determines its meaning.
package struct ProtobufField {
    package enum Value {
        case varint(UInt64)
        case fixed64(UInt64)
        case bytes(ByteSlice)
        case fixed32(UInt32)
        /// The fields between a group's tags; only for a reader that keeps groups.
        case group(ByteSlice)
    }

    package let number: UInt32
    package let value: Value

    package init(number: UInt32, value: Value) {
        self.number = number
        self.value = value
    }
}

/// Reads the fields of a message one by one, sharing bytes instead of copying them.
///
/// As the format requires, a field with an unexpected wire type is ignored like an unknown one.
package struct ProtobufReader {
    private static let maxGroupDepth = 64

    private let bytes: ByteSlice
    private let keepsGroups: Bool
    private var offset = 0

    package init(_ bytes: ByteSlice, keepsGroups: Bool = false) {
        self.bytes = bytes
        self.keepsGroups = keepsGroups
    }

    /// The next field, `nil` at the end.
    ///
    /// Groups are skipped unless they are kept.
    package mutating func next() throws(ProtobufError) -> ProtobufField? {
        var depth = 0
        var open: [UInt32] = []
        var groupStart = 0
        while offset < bytes.count {
            let tagStart = offset
            let tag = try varint()
            guard tag <= UInt64(UInt32.max), tag >> 3 > 0 else { throw .invalidTag(tag) }
            let number = UInt32(tag >> 3)
            let value: ProtobufField.Value
            switch tag & 7 {
            case 0: value = .varint(try varint())
            case 1: value = .fixed64(try littleEndian())
            case 2: value = .bytes(try delimited())
            case 3:
                guard depth < Self.maxGroupDepth else { throw .unmatchedGroup }
                if depth == 0 { groupStart = offset }
                depth += 1
                open.append(number)
                continue
            case 4:
                guard open.popLast() == number else { throw .unmatchedGroup }
                depth -= 1
                guard keepsGroups else { continue }
                value = .group(bytes[groupStart..<tagStart])
            case 5: value = .fixed32(try littleEndian())
            default: throw .invalidTag(tag)
            }
            if depth == 0 { return ProtobufField(number: number, value: value) }
        }
        guard depth == 0 else { throw .unmatchedGroup }
        return nil
    }

    package mutating func varint() throws(ProtobufError) -> UInt64 {
        var value: UInt64 = 0
        for index in 0..<10 {
            guard offset < bytes.count else { throw .truncated }
            let byte = bytes[offset]
            offset += 1
            if index == 9 && byte > 1 { throw .overlongVarint }
            value |= UInt64(byte & 0x7f) << UInt64(7 * index)
            if byte & 0x80 == 0 { return value }
        }
        throw .overlongVarint
    }

    package mutating func littleEndian<T: FixedWidthInteger>() throws(ProtobufError) -> T {
        let size = MemoryLayout<T>.size
        guard bytes.count - offset >= size else { throw .truncated }
        defer { offset += size }
        return bytes.loadLittleEndian(at: offset)
    }

    private mutating func delimited() throws(ProtobufError) -> ByteSlice {
        let length = try varint()
        guard length <= UInt64(bytes.count - offset) else { throw .truncated }
        let start = offset
        offset += Int(length)
        return bytes[start..<offset]
    }

    package var isAtEnd: Bool { offset >= bytes.count }

    /// The bytes that have not been read.
    package var rest: ByteSlice { bytes.dropFirst(offset) }
}
