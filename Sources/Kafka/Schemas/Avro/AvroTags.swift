import JSONParsing

/// Confluent's tags, in the attribute `confluent:tags`.
///
/// A record's path is its full name, and a field's is that with a dot and the field's name.
struct AvroTags {
    private static let attribute = "confluent:tags"

    private(set) var definitions: [AvroDefinition]
    /// The records that the root reaches, level by level.
    private var records: [Int] = []
    private let rootNamespace: String?

    init(_ definitions: [AvroDefinition], root: AvroType) {
        self.definitions = definitions
        rootNamespace =
            if case .named(let index) = root { definitions[index].name.namespace } else { nil }
        var (queue, seen) = (ArraySlice([root]), Set<Int>())
        while let type = queue.popFirst() {
            switch type {
            case .primitive: break
            case .array(let inner, _), .map(let inner, _): queue.append(inner)
            case .union(let branches): queue += branches
            case .named(let index):
                guard definitions[index].isRecord, seen.insert(index).inserted else { break }
                records.append(index)
                queue += definitions[index].fields.map(\.type)
            }
        }
    }

    /// Includes the entities in the types of references.
    func entities(_ budget: inout Budget) throws(SchemaError) -> [TaggedEntity] {
        var found: [TaggedEntity] = []
        for index in records {
            let record = definitions[index]
            let own = Self.tags(in: record.properties)
            if !own.isEmpty { found.append(.init(.record, path: record.name.full, tags: own)) }
            for field in record.fields {
                let tags = Self.tags(in: field.properties)
                guard !tags.isEmpty else { continue }
                try budget.spend(reading: record.name.full)
                found.append(.init(.field, path: "\(record.name.full).\(field.name)", tags: tags))
            }
        }
        return found
    }

    /// The first `imported` definitions belong to references, which do not change.
    mutating func apply(
        _ change: TagChange,
        imported: Int,
        _ budget: inout Budget
    ) throws(SchemaError) {
        let entity = change.entity
        var unknown: SchemaError {
            let kind = entity.kind == .record ? "record" : "field"
            return .schema(
                "the schema defines no \(kind) \(excerpt(entity.path)); "
                    + "a path is NAMESPACE.RECORD or NAMESPACE.RECORD.FIELD"
            )
        }
        guard entity.path.utf8.count <= 2 * AvroParser.maxNameBytes + 1 else { throw unknown }
        let parts = AvroName(entity.path, in: "")
        let name = entity.kind == .record ? parts : AvroName(parts.namespace, in: "")
        try budget.spend(1 + records.count / 8)
        let namesakes = records.filter { definitions[$0].name.simple == name.simple }
        // As in Confluent's registry, a path may have no namespace, or that of the outermost record.
        let isLoose = name.namespace.isEmpty || name.namespace == rootNamespace
        let index =
            namesakes.first { definitions[$0].name == name }
            ?? namesakes.first { isLoose && $0 >= imported }
        guard let index, index >= imported,
            case .record(var fields, let positions) = definitions[index].shape
        else { throw unknown }
        if entity.kind == .record {
            return try Self.apply(change, to: &definitions[index].properties, &budget)
        }
        guard let position = positions[parts.simple] else { throw unknown }
        try budget.spend(fields.count / 64)
        try Self.apply(change, to: &fields[position].properties, &budget)
        definitions[index].shape = .record(fields, positions: positions)
    }

    private static func apply(
        _ change: TagChange,
        to properties: inout AvroProperties,
        _ budget: inout Budget
    ) throws(SchemaError) {
        let old = tags(in: properties)
        try budget.spend(old.count + properties.count / 8)
        let new = change.applied(to: old)
        let member: AvroProperties =
            new.isEmpty ? [] : [(attribute, .array(new.map { .string($0) }))]
        if let index = properties.firstIndex(where: { $0.name == attribute }) {
            properties.replaceSubrange(index...index, with: member)
        } else {
            properties += member
        }
    }

    private static func tags(in properties: AvroProperties) -> [String] {
        var seen: Set<String> = []
        return (ExactJSON.object(properties)[attribute]?.arrayValue ?? [])
            .map { $0.stringValue ?? $0.text }.filter { seen.insert($0).inserted }
    }
}
