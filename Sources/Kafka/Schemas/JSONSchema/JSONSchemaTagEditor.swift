import JSONParsing

/// Changes the tags of the subschemas that Confluent's entity paths name.
struct JSONSchemaTagEditor {
    private typealias Path = ArraySlice<String>

    private let root: SchemaLocation
    private var budget: Budget
    private var changed: [ObjectIdentifier: [String]] = [:]
    /// For each list of branches, in the order in which paths count them.
    private var sorted: [ObjectIdentifier: [SchemaLocation]] = [:]

    init(_ document: ExactJSON, limits: SchemaLimits) {
        root = SchemaLocation(document)
        budget = Budget(limits)
    }

    var document: ExactJSON { json(of: root) }

    mutating func apply(_ change: TagChange) throws(SchemaError) {
        let entity = change.entity
        let words = entity.path.utf8.split(
            separator: UInt8(ascii: "."),
            omittingEmptySubsequences: false
        )
        .map { String(decoding: $0, as: UTF8.self) }
        guard let found = try find(words.drop(while: \.isEmpty), entity.kind, in: root, depth: 0),
            found.json.members != nil
        else {
            throw .schema(
                "the schema has no \(entity.kind.rawValue) at the path \(excerpt(entity.path)); "
                    + "a path reads like object.lines.array.object.price"
            )
        }
        let tags = changed[ObjectIdentifier(found)] ?? JSONSchemaOutline.tags(of: found.json)
        for tag in tags + entity.tags { try budget.spend(reading: tag) }
        changed[ObjectIdentifier(found)] = change.applied(to: tags)
    }

    private mutating func find(
        _ path: Path,
        _ kind: TaggedEntity.Kind,
        in location: SchemaLocation?,
        depth: Int
    ) throws(SchemaError) -> SchemaLocation? {
        try budget.spend(depth: depth / 2)
        guard let location, let word = path.first else { return nil }
        var (rest, inner) = (path.dropFirst(), SchemaLocation?.none)
        switch word {
        case "object" where rest.isEmpty: return kind == .record ? location : nil
        case "object":
            if let keyword = rest.first, keyword == "definitions" || keyword == "$defs",
                let found = try find(rest.dropFirst(), kind, among: location[keyword], depth: depth)
            {
                return found
            }
            return try find(rest, kind, among: location["properties"], depth: depth)
        case "array": inner = location["items"]
        case "not": inner = location["not"]
        case "conditional":
            inner = rest.popFirst().flatMap {
                ["if", "then", "else"].contains($0) ? location[$0] : nil
            }
        case "allof", "anyof", "oneof":
            guard let index = rest.popFirst().flatMap({ Int($0) }) else { return nil }
            if let list = location[word.dropLast(2) + "Of"] {
                let branches = try branches(of: list)
                inner = branches.indices.contains(index) ? branches[index] : nil
            } else if word != "oneof" {
                // The combination stands for the subschema's own types or kinds of keywords.
                inner = location
            }
        default: return nil
        }
        return try find(rest, kind, in: inner, depth: depth + 1)
    }

    /// A name may have dots, so it takes as many words as lead to an entity.
    private mutating func find(
        _ path: Path,
        _ kind: TaggedEntity.Kind,
        among members: SchemaLocation?,
        depth: Int
    ) throws(SchemaError) -> SchemaLocation? {
        guard let members else { return nil }
        var (rest, name) = (path, "")
        while let word = rest.popFirst() {
            name += word
            try budget.spend(reading: name)
            if let member = members[name] {
                if rest.isEmpty { return member }
                if let found = try find(rest, kind, in: member, depth: depth + 1) { return found }
            }
            name += "."
        }
        return nil
    }

    private mutating func branches(of list: SchemaLocation) throws(SchemaError) -> [SchemaLocation]
    {
        if let known = sorted[ObjectIdentifier(list)] { return known }
        var outlines: [JSONSchemaOutline] = []
        for item in list.items { outlines.append(try JSONSchemaOutline(item.json, &budget)) }
        let branches = try JSONSchemaOutline.sortedPositions(of: outlines, &budget).map {
            list.items[$0]
        }
        sorted[ObjectIdentifier(list)] = branches
        return branches
    }

    private func json(of location: SchemaLocation) -> ExactJSON {
        if location.json.arrayValue != nil { return .array(location.items.map(json)) }
        guard location.json.members != nil else { return location.json }
        var members = location.members.map { (name: $0.name, value: json(of: $0.value)) }
        if let tags = changed[ObjectIdentifier(location)] {
            let keyword = JSONSchemaOutline.tagsKeyword
            let old = members.firstIndex { $0.name == keyword }
            members.replaceSubrange(
                old.map { $0..<$0 + 1 } ?? members.count..<members.count,
                with: tags.isEmpty ? [] : [(keyword, .array(tags.map { .string($0) }))]
            )
        }
        return .object(members)
    }
}
