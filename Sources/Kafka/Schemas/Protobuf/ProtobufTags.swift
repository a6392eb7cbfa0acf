import Bytes
import JSONParsing
import ProtobufWire

/// Confluent's tags of a file's messages and fields.
///
/// A path is a full name without the package.
struct ProtobufTags {
    private var prefix = ""
    private var entities: [TaggedEntity] = []
    /// Positions in `entities`; the path of a field may also have its oneof.
    private var positions: [TaggedEntity.Kind: [String: Int]] = [:]

    init(descriptor: [UInt8]) throws(SchemaError) {
        do {
            let file = try DescriptorElement(ByteSlice(descriptor))
            prefix = file.string(2).isEmpty ? "" : file.string(2) + "."
            try file.forEachMessage { message, name, _ throws(ProtobufError) in
                guard try !message.isMapEntry else { return }
                let path = String(name.dropFirst(prefix.utf8.count))
                try add(.record, at: [path], options: message.children(7))
                let oneofs = try message.children(8).map { $0.string(1) }
                for field in try message.children(2) {
                    var paths = ["\(path).\(field.string(1))"]
                    if let index = field.number(9), index < oneofs.count {
                        paths.append("\(path).\(oneofs[Int(index)]).\(field.string(1))")
                    }
                    try add(.field, at: paths, options: field.children(8))
                }
            }
        } catch {
            throw .schema("its descriptor cannot be read: \(error)")
        }
    }

    private mutating func add(
        _ kind: TaggedEntity.Kind,
        at paths: [String],
        options: [DescriptorElement]
    ) {
        // Another option may have the number of Confluent's, and need not be a message.
        let tags = (try? options.first?.children(1088))?.flatMap { $0.strings(3) } ?? []
        for path in paths { positions[kind, default: [:]][path] = entities.count }
        entities.append(TaggedEntity(kind, path: paths[0], tags: tags))
    }

    var tagged: [TaggedEntity] { entities.filter { !$0.tags.isEmpty } }

    /// The tags of each entity that the changes name, by its full name.
    func tags(
        after changes: [TagChange],
        limits: SchemaLimits
    ) throws(SchemaError) -> [String: [String]] {
        var budget = Budget(limits)
        var changed: [String: [String]] = [:]
        for change in changes {
            let (kind, given) = (change.entity.kind, change.entity.path)
            let path = given.utf8.dropFirst(given.utf8.first == UInt8(ascii: ".") ? 1 : 0)
            guard path.allSatisfy({ $0 < 0x80 }),
                let position = positions[kind]?[String(decoding: path, as: UTF8.self)]
            else {
                throw .schema(
                    "the schema has no \(kind == .record ? "message" : "field") \(excerpt(given)); "
                        + "a path begins with a top-level message, without the package"
                )
            }
            let name = prefix + entities[position].path
            let tags = changed[name] ?? entities[position].tags
            for tag in tags + change.entity.tags {
                try budget.spend(reading: tag)
                try ExactJSON.string(tag).checkCombiningMarks(limits)
            }
            changed[name] = change.applied(to: tags)
        }
        return changed
    }
}
