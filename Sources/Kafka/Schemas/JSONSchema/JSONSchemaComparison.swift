import JSONParsing

/// Proves, keyword by keyword, that a reader allows all that a writer allows.
///
/// Whatever it cannot prove counts as incompatible.
final class JSONSchemaComparison {
    /// Which changes are accepted although a reader may refuse a document.
    enum Tolerance {
        case exact
        /// As in Confluent's default policy: a required property may have a default, and the
        /// branches of `oneOf` are taken not to overlap.
        case strict
        /// Also, objects may gain and lose properties, and be closed.
        case lenient
    }

    private struct Pair: Hashable {
        let reader: Int
        let writer: [Int]
        let types: JSONTypes
        let isBranchOfAnyOf: Bool
        let isReversed: Bool
        let tolerance: Tolerance
    }

    private(set) var readers: [Subschema]
    private(set) var writers: [Subschema]
    private(set) var tolerance: Tolerance
    var budget: Budget
    private var verdicts = Verdicts<Pair>()
    /// Below `not`, the two schemas change their roles.
    private var isReversed = false
    private var depth = 0

    init(readers: [Subschema], writers: [Subschema], tolerance: Tolerance, limits: SchemaLimits) {
        self.readers = readers
        self.writers = writers
        self.tolerance = tolerance
        budget = Budget(limits)
    }

    /// `writer` lists subschemas that all hold, in addition to those of `known`.
    func compare(
        _ reader: Int,
        with writer: [Int],
        and known: WrittenValues = WrittenValues()
    ) throws(SchemaError) -> [Incompatibility] {
        try compare(reader, known.adding(writer, of: writers, &budget))
    }

    /// Whether the writer's subschema allows all that the reader's does.
    func isCovered(_ reader: Int, by writer: Int) throws(SchemaError) -> Bool {
        func reverse() {
            (readers, writers) = (writers, readers)
            isReversed.toggle()
        }
        reverse()
        defer { reverse() }
        return try compare(writer, with: [reader]).isEmpty
    }

    private func compare(
        _ reader: Int,
        _ written: WrittenValues
    ) throws(SchemaError) -> [Incompatibility] {
        depth += 1
        defer { depth -= 1 }
        try budget.spend(1 + written.parts.count, depth: depth)
        guard reader != Subschema.anything, !written.types.isEmpty else { return [] }
        let pair = Pair(
            reader: reader,
            writer: written.indexes,
            types: written.types,
            isBranchOfAnyOf: written.isBranchOfAnyOf,
            isReversed: isReversed,
            tolerance: tolerance
        )
        if let known = verdicts[pair] { return known }
        let mark = verdicts.begin(pair)
        var found = try compareKeywords(readers[reader], written)
        if !found.isEmpty, let values = written.parts.compactMap(\.values).first {
            found = try compare(reader, each: values.values, of: written)
        } else if !found.isEmpty,
            let split = written.indexes.first(where: { writers[$0].alternatives != nil })
        {
            found = []
            let (branches, outer) = (writers[split].alternatives?.branches ?? [], tolerance)
            defer { tolerance = outer }
            // Leniently, any open object reads any other, which would hide the loss of a branch.
            if tolerance == .lenient, try branchCount(of: reader) < branches.count {
                tolerance = .strict
            }
            for branch in branches where found.isEmpty {
                found = try compare(
                    reader,
                    written.adding([branch], replacing: split, of: writers, &budget)
                )
            }
        }
        verdicts.finish(mark, with: found)
        return found
    }

    private func branchCount(of reader: Int) throws(SchemaError) -> Int {
        let parts = try WrittenValues().adding([reader], of: readers, &budget).parts
        return parts.compactMap { $0.alternatives?.branches.count }.max() ?? 1
    }

    /// The branches of a writer may name properties, so leniency waits until each is compared.
    func isLenient(toward written: WrittenValues) -> Bool {
        tolerance == .lenient && written.parts.allSatisfy { $0.alternatives == nil }
    }

    /// A writer with a list of values needs no reasoning: each is validated.
    private func compare(
        _ reader: Int,
        each values: [ExactJSON],
        of written: WrittenValues
    ) throws(SchemaError) -> [Incompatibility] {
        var found: [Incompatibility] = []
        candidates: for value in values {
            for part in written.indexes where try violation(of: value, part, in: writers) != nil {
                continue candidates
            }
            guard written.types.contains(.of(value)),
                let error = try violation(of: value, reader, in: readers)
            else { continue }
            try found.add(
                .init(
                    "ENUM_ARRAY_NARROWED",
                    "the reader refuses a value that the writer lists: \(error)"
                ),
                &budget
            )
        }
        return found
    }

    private func violation(
        of value: ExactJSON,
        _ index: Int,
        in nodes: [Subschema]
    ) throws(SchemaError) -> SchemaError? {
        var validator = JSONValidator(nodes: nodes, budget: budget, depth: depth)
        defer { budget = validator.budget }
        do {
            try validator.validate(value, against: index)
            return nil
        } catch {
            guard error.kind == .invalidData else { throw error }
            return error
        }
    }

    private func compareKeywords(
        _ reader: Subschema,
        _ written: WrittenValues
    ) throws(SchemaError) -> [Incompatibility] {
        guard written.types.isSubset(of: reader.types) else {
            let rule =
                written.types.isDisjoint(with: reader.types) ? "TYPE_CHANGED" : "TYPE_NARROWED"
            let allowed = written.types == .all ? "any value" : "\(written.types)"
            return .init(rule, "the reader allows \(reader.types), and the writer \(allowed)")
        }
        var found = try written.bounds(notMetFor: reader, &budget)
        if let uri = reader.metaSchema {
            try budget.spend(written.parts.count * (1 + uri.utf8.count / 64))
            if !written.parts.contains(where: { $0.metaSchema == uri }) {
                found += .init(
                    "META_SCHEMA_ADDED",
                    "only the reader demands a value of json-schema.org/\(excerpt(uri))"
                )
            }
        }
        if let values = reader.values {
            try budget.spend(written.parts.reduce(0) { $0 + ($1.values?.comparisonSteps ?? 0) })
            if !written.parts.contains(where: { $0.values?.keys.isSubset(of: values.keys) == true })
            {
                found += .init(
                    "ENUM_ARRAY_NARROWED",
                    "the reader allows only listed values, and the writer others"
                )
            }
        }
        let contents = ContentComparison(comparison: self, reader: reader, written: written)
        if written.types.contains(.object) { try found.add(contents.compareProperties(), &budget) }
        if written.types.contains(.array) { try found.add(contents.compareItems(), &budget) }
        for part in reader.allOf { try found.add(compare(part, written), &budget) }
        try found.add(compareAlternatives(reader, written), &budget)
        try found.add(compareNegation(reader, written), &budget)
        try found.add(compareConditional(reader, written), &budget)
        return found
    }

    private func compareAlternatives(
        _ reader: Subschema,
        _ written: WrittenValues
    ) throws(SchemaError) -> [Incompatibility] {
        guard let (branches, isExclusive) = reader.alternatives else { return [] }
        let theirs = written.parts.compactMap(\.alternatives)
        // Most versions keep their branches in order, which spares comparing each with each.
        lists: for list in theirs
        where list.branches.count <= branches.count && (list.isExclusive || !isExclusive) {
            for (read, branch) in zip(branches, list.branches)
            where try !compare(read, with: [branch]).isEmpty {
                continue lists
            }
            return try overlapRisk(of: reader, formerly: list.branches, in: written.types)
        }
        if isExclusive, written.isBranchOfAnyOf || theirs.contains(where: { !$0.isExclusive }),
            try overlap(branches, in: written.types)
        {
            return .init(
                "COMBINED_TYPE_CHANGED",
                "the writer's anyOf allows a value to fit several branches, and the reader's oneOf does not"
            )
        }
        types: for type in written.types.members {
            var narrowed = written
            narrowed.types = type
            var closest: [Incompatibility]?
            for branch in branches {
                let found = try compare(branch, narrowed)
                if found.isEmpty { continue types }
                // A branch of another type explains nothing.
                if found[0].path != "/" || !found[0].rule.hasPrefix("TYPE_") {
                    closest = closest ?? found
                }
            }
            let keyword = isExclusive ? "oneOf" : "anyOf"
            return closest
                ?? .init(
                    "SUM_TYPE_NARROWED",
                    "no branch of the reader's \(keyword) allows the writer's \(type)"
                )
        }
        return try overlapRisk(of: reader, formerly: [], in: written.types)
    }

    /// A value that fits one of the writer's branches may fit a second of the reader's `oneOf`.
    private func overlapRisk(
        of reader: Subschema,
        formerly theirs: [Int],
        in types: JSONTypes
    ) throws(SchemaError) -> [Incompatibility] {
        guard tolerance == .exact, let (branches, isExclusive) = reader.alternatives, isExclusive
        else { return [] }
        var widened: [Int] = []
        for (position, branch) in branches.enumerated() {
            if position < theirs.count, try isCovered(branch, by: theirs[position]) { continue }
            widened.append(position)
        }
        guard !widened.isEmpty else { return [] }
        var (start, values) = (WrittenValues(), [WrittenValues]())
        start.types = types
        for branch in branches { values.append(try start.adding([branch], of: readers, &budget)) }
        for one in widened where !values[one].types.isEmpty {
            for other in values.indices where other != one {
                if try values[one].excludes(values[other], of: readers, &budget) { continue }
                return .init(
                    "ONE_OF_MAY_OVERLAP",
                    "the reader refuses a value that fits both branch \(min(one, other)) and "
                        + "branch \(max(one, other)) of its oneOf"
                )
            }
        }
        return []
    }

    /// Whether two of the reader's branches allow one of `types`.
    private func overlap(_ branches: [Int], in types: JSONTypes) throws(SchemaError) -> Bool {
        var seen: JSONTypes = []
        for branch in branches {
            let own = try WrittenValues().adding([branch], of: readers, &budget).types.intersection(
                types
            )
            guard seen.isDisjoint(with: own) else { return true }
            seen.formUnion(own)
        }
        return false
    }

    private func compareNegation(
        _ reader: Subschema,
        _ written: WrittenValues
    ) throws(SchemaError) -> [Incompatibility] {
        guard let not = reader.not, !readers[not].types.isDisjoint(with: written.types) else {
            return []
        }
        for theirs in written.parts.compactMap(\.not) where try isCovered(not, by: theirs) {
            return []
        }
        return .init(
            "NOT_TYPE_EXTENDED",
            "the reader's \"not\" refuses values that the writer allows"
        )
    }

    private func compareConditional(
        _ reader: Subschema,
        _ written: WrittenValues
    ) throws(SchemaError) -> [Incompatibility] {
        guard let mine = reader.conditional else { return [] }
        var known: (then: [Int], otherwise: [Int]) = ([], [])
        for theirs in written.parts.compactMap(\.conditional)
        where try compare(mine.test, with: [theirs.test]).isEmpty {
            guard try isCovered(mine.test, by: theirs.test) else { continue }
            known.then += [theirs.test, theirs.then]
            known.otherwise.append(theirs.otherwise)
        }
        return try compare(mine.then, with: known.then, and: written)
            + compare(mine.otherwise, with: known.otherwise, and: written)
    }
}
