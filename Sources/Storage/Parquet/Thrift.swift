import Bytes

/// Why bytes are not a Parquet file that this module wrote.
package struct MalformedParquet: Error, Equatable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// The type codes of Thrift's compact protocol, in which footers and page headers are written.
enum ThriftType: UInt8 {
    case yes = 1, no = 2, int32 = 5, int64 = 6, binary = 8, list = 9, structure = 12
}

/// Writes Thrift's compact protocol; the ids in a structure must ascend in steps of at most 15.
struct ThriftWriter {
    private(set) var bytes: [UInt8] = []
    private var lastID = 0

    init(capacity: Int = 64) { bytes.reserveCapacity(capacity) }

    mutating func field(_ id: Int, _ type: ThriftType) {
        precondition((1...15).contains(id - lastID), "field \(id) follows field \(lastID)")
        bytes.append(UInt8(id - lastID) << 4 | type.rawValue)
        lastID = id
    }

    mutating func field(_ id: Int, bool value: Bool) { field(id, value ? .yes : .no) }

    mutating func field(_ id: Int, int32 value: Int) {
        field(id, .int32)
        integer(value)
    }

    mutating func field(_ id: Int, int64 value: Int) {
        field(id, .int64)
        integer(value)
    }

    mutating func field(_ id: Int, binary value: some Collection<UInt8>) {
        field(id, .binary)
        binary(value)
    }

    mutating func field(_ id: Int, structure body: (inout ThriftWriter) -> Void) {
        field(id, .structure)
        structure(body)
    }

    /// Begins a list, whose elements must follow.
    mutating func field(_ id: Int, listOf type: ThriftType, count: Int) {
        field(id, .list)
        list(of: type, count: count)
    }

    mutating func list(of type: ThriftType, count: Int) {
        bytes.append(UInt8(min(count, 15)) << 4 | type.rawValue)
        if count >= 15 { bytes.appendVarint(count) }
    }

    mutating func integer(_ value: Int) { bytes.appendVarint((value << 1) ^ (value >> 63)) }

    mutating func binary(_ value: some Collection<UInt8>) {
        bytes.appendVarint(value.count)
        bytes += value
    }

    mutating func structure(_ body: (inout ThriftWriter) -> Void) {
        let outer = lastID
        lastID = 0
        body(&self)
        bytes.append(0)
        lastID = outer
    }

    mutating func append(encoded: [UInt8]) { bytes += encoded }
}

extension [UInt8] {
    mutating func appendVarint(_ value: Int) {
        var rest = UInt(bitPattern: value)
        while rest >= 0x80 {
            append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        append(UInt8(rest))
    }
}

/// A value that was read from Thrift's compact protocol; a Boolean is the integer 0 or 1.
enum ThriftValue {
    case integer(Int)
    case binary(ByteSlice)
    case list([ThriftValue], encoded: ByteSlice)
    case structure([(id: Int, value: ThriftValue)])

    /// Reads a structure of at most 250,000 values; a footer has about 25 for each column.
    init(from reader: inout ByteReader) throws(MalformedParquet) {
        reader.elementsLeft = 250_000
        do {
            try self.init(ThriftType.structure.rawValue, from: &reader, depth: 0)
        } catch {
            throw MalformedParquet("its metadata is malformed: \(error)")
        }
    }

    private init(_ code: UInt8, from reader: inout ByteReader, depth: Int) throws(MalformedBytes) {
        reader.elementsLeft -= 1
        guard reader.elementsLeft >= 0, depth < 16, let type = ThriftType(rawValue: code) else {
            throw .invalidLength(Int64(reader.position))
        }
        switch type {
        case .yes, .no: self = .integer(type == .yes ? 1 : 0)
        case .int32, .int64: self = .integer(Int(try reader.readVarlong()))
        case .binary: self = .binary(try reader.readSlice(Int(try reader.readUnsignedVarint())))
        case .list:
            let start = reader.position
            let header: UInt8 = try reader.read()
            let count = header >> 4 == 15 ? try reader.readUnsignedVarint() : UInt32(header >> 4)
            var items: [ThriftValue] = []
            for _ in 0..<count {
                items.append(try ThriftValue(header & 15, from: &reader, depth: depth + 1))
            }
            self = .list(items, encoded: reader.slice[start..<reader.position])
        case .structure:
            var fields: [(id: Int, value: ThriftValue)] = []
            var id = 0
            while case let header = try reader.read(UInt8.self), header != 0 {
                id = header >> 4 == 0 ? Int(try reader.readVarint()) : id + Int(header >> 4)
                fields.append((id, try ThriftValue(header & 15, from: &reader, depth: depth + 1)))
            }
            self = .structure(fields)
        }
    }

    subscript(id: Int) -> ThriftValue? {
        if case .structure(let fields) = self { fields.first { $0.id == id }?.value } else { nil }
    }

    var integer: Int? { if case .integer(let value) = self { value } else { nil } }
    var bytes: ByteSlice? { if case .binary(let value) = self { value } else { nil } }
    var items: [ThriftValue]? { if case .list(let items, _) = self { items } else { nil } }

    /// A field that holds a count or a size, small enough that sums of them cannot overflow.
    func count(_ id: Int, of name: String) throws(MalformedParquet) -> Int {
        guard let value = self[id]?.integer, (0..<1 << 40).contains(value) else {
            throw MalformedParquet("its metadata has no valid \(name)")
        }
        return value
    }
}
