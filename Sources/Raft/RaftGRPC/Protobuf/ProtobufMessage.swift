import Bytes
import ProtobufWire

/// A message of `proto/raft_rpc.proto`.
protocol ProtobufMessage {
    /// Creates the message with all fields at their defaults.
    init()

    /// Writes the fields that are not at their default.
    func encode<Sink: ProtobufSink & ~Copyable>(to sink: inout Sink)

    /// Decodes one field, and ignores an unknown one.
    mutating func decode(
        _ field: ProtobufField,
        _ budget: inout ProtobufBudget
    ) throws(ProtobufError)

    /// Completes the message after its last field.
    mutating func finishDecoding()
}

/// The number of further repeated elements that a message may have, at any depth.
///
/// An element of two bytes on the wire can take a hundred in memory. The budget keeps the memory
/// that a peer can make us allocate in proportion to the bytes that it sends.
struct ProtobufBudget {
    static let elementLimit = 1 << 19

    private var left = elementLimit

    mutating func takeElement() throws(ProtobufError) {
        guard left > 0 else { throw .tooManyElements(limit: Self.elementLimit) }
        left -= 1
    }
}

extension ProtobufMessage {
    init(protobuf bytes: ByteSlice) throws(ProtobufError) {
        var budget = ProtobufBudget()
        try self.init(bytes, &budget)
    }

    init(_ bytes: ByteSlice, _ budget: inout ProtobufBudget) throws(ProtobufError) {
        self.init()
        try merge(bytes, &budget)
    }

    mutating func finishDecoding() {}

    /// Merges the fields of `bytes` into the message, as Protobuf requires for a field that occurs
    /// twice.
    mutating func merge(_ bytes: ByteSlice, _ budget: inout ProtobufBudget) throws(ProtobufError) {
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() { try decode(field, &budget) }
        finishDecoding()
    }

    func encoded() -> ByteRope {
        var writer = ProtobufWriter()
        encode(to: &writer)
        return writer.finish()
    }

    var encodedCount: Int {
        var counter = ProtobufCounter()
        encode(to: &counter)
        return counter.count
    }
}

extension ProtobufField {
    func read(_ target: inout UInt64) {
        if case .varint(let value) = value { target = value }
    }

    func read(_ target: inout UInt64?) {
        var number = target ?? 0
        read(&number)
        target = number
    }

    func read(_ target: inout UInt32) {
        if case .varint(let value) = value { target = UInt32(truncatingIfNeeded: value) }
    }

    func read(_ target: inout Int32) {
        if case .varint(let value) = value { target = Int32(truncatingIfNeeded: value) }
    }

    func read(_ target: inout Bool) {
        if case .varint(let value) = value { target = value != 0 }
    }

    func read(_ target: inout ByteSlice) {
        if case .bytes(let value) = value { target = value }
    }

    func read(_ target: inout ByteRope) {
        var bytes = ByteSlice()
        read(&bytes)
        target = ByteRope(bytes)
    }

    func read(_ target: inout String) throws(ProtobufError) {
        if case .bytes(let value) = value { target = try Self.text(value) }
    }

    func read<Message: ProtobufMessage>(
        _ target: inout Message,
        _ budget: inout ProtobufBudget
    ) throws(ProtobufError) {
        if case .bytes(let value) = value { try target.merge(value, &budget) }
    }

    /// Merges into an optional message.
    func read<Message: ProtobufMessage>(
        _ target: inout Message?,
        _ budget: inout ProtobufBudget
    ) throws(ProtobufError) {
        guard case .bytes(let value) = value else { return }
        var message = target ?? Message()
        try message.merge(value, &budget)
        target = message
    }

    /// Sets a `oneof` to the last case on the wire, which is not merged with an earlier one.
    func replace<Message: ProtobufMessage, Choice>(
        _ target: inout Choice?,
        _ budget: inout ProtobufBudget,
        with makeCase: (Message) -> Choice
    ) throws(ProtobufError) {
        if case .bytes(let value) = value { target = makeCase(try Message(value, &budget)) }
    }

    func append<Message: ProtobufMessage>(
        to target: inout [Message],
        _ budget: inout ProtobufBudget
    ) throws(ProtobufError) {
        guard case .bytes(let value) = value else { return }
        try budget.takeElement()
        target.append(try Message(value, &budget))
    }

    func append(
        to target: inout [String],
        _ budget: inout ProtobufBudget
    ) throws(ProtobufError) {
        guard case .bytes(let value) = value else { return }
        try budget.takeElement()
        target.append(try Self.text(value))
    }

    /// Appends numbers, which may be packed or unpacked.
    func append(
        to target: inout [UInt64],
        _ budget: inout ProtobufBudget
    ) throws(ProtobufError) {
        switch value {
        case .varint(let value):
            try budget.takeElement()
            target.append(value)
        case .bytes(let packed):
            var reader = ProtobufReader(packed)
            while !reader.isAtEnd {
                try budget.takeElement()
                target.append(try reader.varint())
            }
        case .fixed32, .fixed64, .group:
            break
        }
    }

    private static func text(_ bytes: ByteSlice) throws(ProtobufError) -> String {
        guard let text = bytes.withUnsafeBytes({ String(validating: $0, as: UTF8.self) }) else {
            throw .invalidUTF8
        }
        return text
    }
}
