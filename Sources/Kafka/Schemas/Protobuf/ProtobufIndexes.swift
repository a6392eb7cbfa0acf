import ProtobufWire

/// The messages of a file by the indexes with which records name them.
///
/// Some serializers count the types that `map<>` and groups declare, and some only the messages that
/// a text writes out. Where that makes a difference, the file has two counts.
struct ProtobufIndexes: Sendable {
    /// Full names, without the entry types of maps.
    private var names: [[Int]: String] = [:]
    private var namesByOtherCount: [[Int]: String] = [:]
    private var paths: [String: [Int]] = [:]
    private let package: String
    /// The messages whose indexes differ between the counts, in the order of their indexes.
    private(set) var ambiguous: [String] = []

    /// From `FileDescriptorProto`s that differ in the order of their messages.
    init(_ file: DescriptorElement, otherCount: DescriptorElement? = nil) throws(ProtobufError) {
        package = file.string(2)
        var ordered: [String] = []
        try file.forEachMessage { message, name, path throws(ProtobufError) in
            guard try !message.isMapEntry else { return }
            (names[path], paths[name]) = (name, path)
            ordered.append(name)
        }
        guard let otherCount else { return }
        try otherCount.forEachMessage { message, name, path throws(ProtobufError) in
            if try !message.isMapEntry { namesByOtherCount[path] = name }
        }
        ambiguous = ordered.filter { paths[$0].flatMap { namesByOtherCount[$0] } != $0 }
    }

    var first: String? { names[[0]] }

    /// The message by the schema's own count, then that by the other, each if there is one.
    func messages(selectedBy reader: inout ProtobufReader) throws(SchemaError) -> [String] {
        let path = try Self.path(in: &reader)
        let (own, other) = (names[path], namesByOtherCount[path])
        return [own, other == own ? nil : other].compactMap { $0 }
    }

    /// The indexes are zigzag varints after their count; a count of 0 stands for the first message.
    static func path(in reader: inout ProtobufReader) throws(SchemaError) -> [Int] {
        func number() throws(SchemaError) -> Int {
            guard let zigzag = try? reader.varint(), zigzag & 1 == 0 else {
                throw .data("the payload does not begin with message indexes")
            }
            return Int(zigzag >> 1)
        }
        let count = try number()
        var path = count == 0 ? [0] : []
        // No file has this many levels.
        while path.count < min(count, 100) { path.append(try number()) }
        return path
    }

    /// `name` may lack the package.
    func message(named name: String) throws(SchemaError) -> (name: String, indexes: [UInt8]) {
        for full in [name, "\(package).\(name)"] {
            guard let path = paths[full] else { continue }
            var bytes: [UInt8] = []
            for number in path == [0] ? [0] : [path.count] + path {
                bytes.append(varint: UInt64(number) << 1)
            }
            return (full, bytes)
        }
        let known = excerpt((0..<20).compactMap { names[[$0]] }.joined(separator: ", "))
        throw .data("the schema has no message \(excerpt(name)); it has \(known)")
    }
}
