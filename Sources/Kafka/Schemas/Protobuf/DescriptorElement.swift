import Bytes
import ProtobufWire

/// One message of a descriptor.
struct DescriptorElement {
    private var values: [UInt32: [ProtobufField.Value]] = [:]

    init(_ bytes: ByteSlice) throws(ProtobufError) {
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            values[field.number, default: []].append(field.value)
        }
    }

    func number(_ field: UInt32) -> UInt64? {
        if case .varint(let number) = values[field]?.last { number } else { nil }
    }

    func string(_ field: UInt32) -> String {
        guard case .bytes(let bytes) = values[field]?.last else { return "" }
        return bytes.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
    }

    func children(_ field: UInt32) throws(ProtobufError) -> [DescriptorElement] {
        var children: [DescriptorElement] = []
        for case .bytes(let bytes) in values[field] ?? [] {
            children.append(try DescriptorElement(bytes))
        }
        return children
    }

    func strings(_ field: UInt32) -> [String] {
        (values[field] ?? []).compactMap {
            guard case .bytes(let bytes) = $0 else { return nil }
            return bytes.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
        }
    }

    /// Whether a `DescriptorProto` is a map entry.
    var isMapEntry: Bool { get throws(ProtobufError) { try children(7).first?.number(7) == 1 } }

    /// The import of a `FileDescriptorProto` that has nothing but one `import public`.
    ///
    /// Records name the messages of that file as if they were its own.
    var soleExport: String? {
        let isEmpty = (4...7).allSatisfy { values[$0] == nil }
        return isEmpty && values[3]?.count == 1 && values[10] != nil ? string(3) : nil
    }

    /// Visits the messages of a `FileDescriptorProto`, with their full names and their indexes.
    func forEachMessage(
        _ visit: (DescriptorElement, String, [Int]) throws(ProtobufError) -> Void
    ) throws(ProtobufError) {
        func walk(_ messages: [Self], _ prefix: String, _ path: [Int]) throws(ProtobufError) {
            for (index, message) in messages.enumerated() {
                let name = prefix + message.string(1)
                try visit(message, name, path + [index])
                try walk(message.children(3), name + ".", path + [index])
            }
        }
        try walk(children(4), string(2).isEmpty ? "" : string(2) + ".", [])
    }
}
