/// Confluent's tags of one record or field, by which clients apply rules such as encryption.
package struct TaggedEntity: Sendable, Equatable {
    /// The raw value is the `entityType` in the registry's API.
    package enum Kind: String, Sendable {
        case record = "sr_record"
        case field = "sr_field"
    }

    package let kind: Kind
    /// The `entityPath`, whose syntax depends on the format.
    package let path: String
    package var tags: [String]

    package init(_ kind: Kind, path: String, tags: [String]) {
        (self.kind, self.path, self.tags) = (kind, path, tags)
    }
}

/// Adds tags to an entity of a schema's text, or removes them.
package enum TagChange: Sendable {
    case add(TaggedEntity)
    case remove(TaggedEntity)

    var entity: TaggedEntity {
        switch self {
        case .add(let entity), .remove(let entity): entity
        }
    }

    /// The entity's tags after the change, in order and each once.
    func applied(to tags: [String]) -> [String] {
        var seen: Set<String> = []
        switch self {
        case .add(let entity): return (tags + entity.tags).filter { seen.insert($0).inserted }
        case .remove(let entity):
            seen.formUnion(entity.tags)
            return tags.filter { seen.insert($0).inserted }
        }
    }
}
