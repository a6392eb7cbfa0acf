/// Reads the elements of Avro's binary encoding from bytes that the caller keeps alive.
struct AvroInput {
    private let payload: UnsafeRawBufferPointer
    private var offset = 0

    init(_ payload: UnsafeRawBufferPointer) { self.payload = payload }

    var remainingBytes: Int { payload.count - offset }

    func expectEnd() throws(SchemaError) {
        guard remainingBytes == 0 else {
            throw .data(
                "\(remainingBytes) bytes follow the value; it was written with another schema"
            )
        }
    }

    /// Items come in counted blocks.
    ///
    /// A negative count is followed by the block's size in bytes.
    mutating func hasItem(_ remaining: inout UInt64) throws(SchemaError) -> Bool {
        if remaining == 0 {
            let count = try long()
            guard count != 0 else { return false }
            if count < 0 { _ = try long() }
            remaining = count.magnitude
        }
        remaining -= 1
        return true
    }

    mutating func long() throws(SchemaError) -> Int64 {
        var zigzag: UInt64 = 0
        for shift in stride(from: 0, to: 64, by: 7) {
            guard offset < payload.count else { throw .data("the payload ends too early") }
            let byte = payload[offset]
            offset += 1
            if shift == 63, byte > 1 { break }
            zigzag |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { return Int64(zigzag >> 1) ^ -Int64(zigzag & 1) }
        }
        throw .data("a number has more than 64 bits")
    }

    mutating func index(below count: Int, _ what: String) throws(SchemaError) -> Int {
        let index = try long()
        guard index >= 0, index < count else { throw .data("there is no \(what) \(index)") }
        return Int(index)
    }

    private mutating func take(_ count: Int64) throws(SchemaError) -> UnsafeRawBufferPointer {
        guard count >= 0, count <= remainingBytes else {
            throw .data("\(count) bytes are expected, and \(remainingBytes) remain")
        }
        defer { offset += Int(count) }
        return UnsafeRawBufferPointer(rebasing: payload[offset..<offset + Int(count)])
    }

    mutating func littleEndian<Value: FixedWidthInteger & BitwiseCopyable>() throws(SchemaError)
        -> Value
    {
        Value(littleEndian: try take(Int64(Value.bitWidth / 8)).loadUnaligned(as: Value.self))
    }

    mutating func int() throws(SchemaError) -> Int32 {
        let value = try long()
        guard let int = Int32(exactly: value) else {
            throw .data("\(value) is too large for an int")
        }
        return int
    }

    mutating func boolean() throws(SchemaError) -> Bool {
        let byte: UInt8 = try littleEndian()
        guard byte <= 1 else { throw .data("\(byte) is not a boolean") }
        return byte == 1
    }

    /// A `fixed` of this size, or else `bytes`.
    mutating func bytes(size: Int? = nil) throws(SchemaError) -> UnsafeRawBufferPointer {
        if let size { try take(Int64(size)) } else { try take(long()) }
    }

    mutating func string() throws(SchemaError) -> UnsafeRawBufferPointer {
        let text = try bytes()
        guard text.isUTF8 else { throw .data("a string is not UTF-8") }
        return text
    }
}
