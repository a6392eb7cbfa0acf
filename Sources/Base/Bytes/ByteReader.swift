/// The reason why bytes could not be decoded, which is always bad input and never a bug.
public enum MalformedBytes: Error, Equatable {
    /// The input ends before the announced or required number of bytes.
    case truncated(needed: Int, available: Int)
    /// A length or count below what its field allows, or above what the bytes could hold.
    case invalidLength(Int64)
    /// A varint longer than its type.
    case overlongVarint
    case invalidUTF8
    /// A null where the field does not allow one.
    case unexpectedNull(field: String)
    /// The version is outside the message's supported range.
    case unsupportedVersion(Int16)
    /// Bytes were left over after the last field.
    case trailingBytes(Int)
}

/// Reads a message from a slice without copying it.
///
/// Every read is bounds-checked, so no input can cause a trap.
public struct ByteReader {
    public let slice: ByteSlice
    @usableFromInline var offset = 0
    /// The remaining budget of list elements for the whole message, which list decoders reduce.
    public var elementsLeft = 1 << 24

    /// Bytes read so far.
    @inlinable public var position: Int { offset }

    @inlinable public var remaining: Int { slice.count - offset }

    public init(_ slice: ByteSlice) { self.slice = slice }

    @inlinable @inline(__always)
    mutating func advance(by n: Int) throws(MalformedBytes) -> Int {
        guard n >= 0 else { throw .invalidLength(Int64(n)) }
        guard n <= slice.count - offset else {
            throw .truncated(needed: n, available: slice.count - offset)
        }
        let at = offset
        offset += n
        return at
    }

    @inlinable
    public mutating func read<T: FixedWidthInteger>(
        _ type: T.Type = T.self
    ) throws(MalformedBytes) -> T {
        let at = try advance(by: MemoryLayout<T>.size)
        return slice.loadBigEndian(at: at, as: T.self)
    }

    public mutating func readInt8() throws(MalformedBytes) -> Int8 { try read() }
    public mutating func readInt16() throws(MalformedBytes) -> Int16 { try read() }
    public mutating func readUInt16() throws(MalformedBytes) -> UInt16 { try read() }
    public mutating func readInt32() throws(MalformedBytes) -> Int32 { try read() }
    public mutating func readUInt32() throws(MalformedBytes) -> UInt32 { try read() }
    public mutating func readInt64() throws(MalformedBytes) -> Int64 { try read() }
    public mutating func readDouble() throws(MalformedBytes) -> Double {
        Double(bitPattern: try read())
    }

    /// Reads the next `n` bytes as a slice that shares the input's memory.
    public mutating func readSlice(_ n: Int) throws(MalformedBytes) -> ByteSlice {
        let at = try advance(by: n)
        return slice[at..<at + n]
    }

    public mutating func skip(_ n: Int) throws(MalformedBytes) { _ = try advance(by: n) }

    public mutating func readUTF8(_ n: Int) throws(MalformedBytes) -> String {
        let text = try readSlice(n).withUnsafeBytes { bytes in
            // Validating takes ten times as long, and nearly all names are ASCII.
            bytes.allSatisfy { $0 < 0x80 }
                ? String(decoding: bytes, as: UTF8.self) : String(validating: bytes, as: UTF8.self)
        }
        guard let text else { throw .invalidUTF8 }
        return text
    }

    public mutating func readUnsignedVarint() throws(MalformedBytes) -> UInt32 {
        let value = try readUnsignedVarlong(limit: 5)
        guard let narrow = UInt32(exactly: value) else { throw .overlongVarint }
        return narrow
    }

    @inlinable
    public mutating func readUnsignedVarlong() throws(MalformedBytes) -> UInt64 {
        try readUnsignedVarlong(limit: 10)
    }

    public mutating func readVarint() throws(MalformedBytes) -> Int32 {
        let raw = try readUnsignedVarint()
        return Int32(bitPattern: (raw >> 1) ^ (0 &- (raw & 1)))
    }

    public mutating func readVarlong() throws(MalformedBytes) -> Int64 {
        let raw = try readUnsignedVarlong()
        return Int64(bitPattern: (raw >> 1) ^ (0 &- (raw & 1)))
    }

    /// Most numbers have one byte, so only that case is inlined into callers.
    @inlinable
    mutating func readUnsignedVarlong(limit: Int) throws(MalformedBytes) -> UInt64 {
        let first: UInt8 = try read()
        return first < 0x80 ? UInt64(first) : try readGroups(after: first, limit: limit)
    }

    @usableFromInline
    mutating func readGroups(after first: UInt8, limit: Int) throws(MalformedBytes) -> UInt64 {
        var value = UInt64(first & 0x7f)
        for group in 1..<limit {
            let byte: UInt8 = try read()
            if group == 9 && byte > 1 { throw .overlongVarint }
            value |= UInt64(byte & 0x7f) << UInt64(7 * group)
            if byte & 0x80 == 0 { return value }
        }
        throw .overlongVarint
    }
}
