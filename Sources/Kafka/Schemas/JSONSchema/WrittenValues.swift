import JSONParsing

/// The values that a writer may put in one place: those of `types` that fit all `parts`.
struct WrittenValues {
    /// Indexes of subschemas, with those of their `allOf`, in ascending order.
    private(set) var indexes: [Int] = []
    private(set) var parts: [Subschema] = []
    var types = JSONTypes.all
    private(set) var isBranchOfAnyOf = false

    /// The values that also fit `schemas`.
    ///
    /// `replaced` is a part with alternatives, of which one is added.
    func adding(
        _ schemas: [Int],
        replacing replaced: Int? = nil,
        of nodes: [Subschema],
        _ budget: inout Budget
    ) throws(SchemaError) -> WrittenValues {
        var all = Set(indexes + [Subschema.anything])
        var pending = schemas
        while let index = pending.popLast() {
            try budget.spend()
            if all.insert(index).inserted { pending += nodes[index].allOf }
        }
        try budget.spend(all.count)
        var result = self
        if let replaced, nodes[replaced].alternatives?.isExclusive == false {
            result.isBranchOfAnyOf = true
        }
        result.indexes = all.filter { $0 != Subschema.anything && $0 != replaced }.sorted()
        result.parts = result.indexes.map { nodes[$0] }
        result.types = result.parts.reduce(types) { $0.intersection($1.types) }
        return result
    }

    func counts(_ keyword: (Subschema) -> Subschema.Counts) -> Subschema.Counts {
        parts.map(keyword).reduce(Subschema.Counts()) {
            .init(minimum: max($0.minimum, $1.minimum), maximum: min($0.maximum, $1.maximum))
        }
    }

    /// Whether the parts alone say which properties and items count as evaluated.
    var isUnconditional: Bool {
        parts.allSatisfy {
            $0.alternatives == nil && $0.conditional == nil && $0.dependencies.entries.isEmpty
                && $0.contains == nil && $0.metaSchema == nil
        }
    }

    func schemas(ofProperty name: String, _ budget: inout Budget) throws(SchemaError) -> [Int] {
        var found: [Int] = []
        for part in parts { found += try part.schemas(ofProperty: name, &budget) }
        return found.isEmpty && isUnconditional ? parts.compactMap(\.unevaluatedProperties) : found
    }

    func schemas(ofItem position: Int) -> [Int] {
        let found = parts.compactMap { $0.item(at: position) }
        return found.isEmpty && isUnconditional ? parts.compactMap(\.unevaluatedItems) : found
    }

    /// Whether types, listed values or a required property show that no value is among both.
    func excludes(
        _ other: WrittenValues,
        of nodes: [Subschema],
        _ budget: inout Budget
    ) throws(SchemaError) -> Bool {
        if try differs(from: other, &budget) { return true }
        guard types.intersection(other.types) == .object else { return false }
        let required = (parts + other.parts).flatMap(\.required.entries)
        try budget.spend(required.count / 16)
        for (name, _) in required {
            let mine = try schemas(ofProperty: name, &budget)
            let theirs = try other.schemas(ofProperty: name, &budget)
            if try WrittenValues().adding(mine, of: nodes, &budget)
                .differs(from: WrittenValues().adding(theirs, of: nodes, &budget), &budget)
            {
                return true
            }
        }
        return false
    }

    private func differs(
        from other: WrittenValues,
        _ budget: inout Budget
    ) throws(SchemaError) -> Bool {
        try budget.spend(1 + (parts.count + other.parts.count) / 4)
        guard !types.isDisjoint(with: other.types) else { return true }
        let lists = [self, other].map { $0.parts.lazy.compactMap(\.values).first }
        try budget.spend(lists.reduce(0) { $0 + ($1?.comparisonSteps ?? 0) })
        if let mine = lists[0], let theirs = lists[1] {
            return mine.keys.isDisjoint(with: theirs.keys)
        }
        let common = types.intersection(other.types)
        return (lists[0] ?? lists[1])?.values.allSatisfy { !common.contains(.of($0)) } ?? false
    }

    /// Where the reader's bounds on numbers, strings and sizes are tighter than the writer's.
    func bounds(
        notMetFor reader: Subschema,
        _ budget: inout Budget
    ) throws(SchemaError) -> [Incompatibility] {
        var found: [Incompatibility] = []
        func require(_ isMet: Bool, _ rule: String, _ demand: @autoclosure () -> String) {
            if !isMet {
                found += .init(rule, "the reader demands \(demand()), and the writer does not")
            }
        }
        func compare(
            _ type: JSONTypes,
            _ rule: String,
            _ what: String,
            _ keyword: (Subschema) -> Subschema.Counts
        ) {
            guard types.contains(type) else { return }
            let (read, written) = (keyword(reader), counts(keyword))
            require(
                written.minimum >= read.minimum,
                "MIN_\(rule)_INCREASED",
                "at least \(read.minimum) \(what)"
            )
            require(
                written.maximum <= read.maximum,
                "MAX_\(rule)_DECREASED",
                "at most \(read.maximum) \(what)"
            )
        }
        let digits =
            (reader.minimum?.value.digits.count ?? 0) + (reader.maximum?.value.digits.count ?? 0)
        try budget.spend((1 + parts.count) * (digits + (reader.pattern?.text.utf8.count ?? 0)) / 64)
        compare(.string, "LENGTH", "characters", \.length)
        compare(.array, "ITEMS", "items", \.itemCount)
        compare(.object, "PROPERTIES", "properties", \.propertyCount)
        if types.contains(.string), let pattern = reader.pattern {
            let isMet = parts.contains { $0.pattern?.isSame(as: pattern) == true }
            require(isMet, "PATTERN_CHANGED", "the pattern \(excerpt(pattern.text))")
        }
        if types.contains(.array), reader.uniqueItems {
            require(parts.contains(where: \.uniqueItems), "UNIQUE_ITEMS_ADDED", "unique items")
        }
        guard !types.isDisjoint(with: .number) else { return found }
        func compare(
            _ rule: String,
            _ words: (String, String),
            _ keyword: (Subschema) -> Subschema.Bound?,
            isTighter: (DecimalNumber, DecimalNumber) -> Bool
        ) {
            guard let read = keyword(reader) else { return }
            let isMet = parts.compactMap(keyword).contains {
                $0.value == read.value
                    ? $0.isExclusive || !read.isExclusive : isTighter($0.value, read.value)
            }
            require(
                isMet,
                rule,
                "\(read.isExclusive ? words.0 : words.1) \(excerpt(read.value.description))"
            )
        }
        compare("MINIMUM_INCREASED", ("more than", "at least"), \.minimum, isTighter: >)
        compare("MAXIMUM_DECREASED", ("less than", "at most"), \.maximum, isTighter: <)
        if let divisor = reader.multipleOf {
            let steps = parts.compactMap(\.multipleOf) + (types.contains(.fraction) ? [] : [.one])
            require(
                steps.contains { $0.isMultiple(of: divisor) },
                "MULTIPLE_OF_CHANGED",
                "a multiple of \(divisor)"
            )
        }
        return found
    }
}
