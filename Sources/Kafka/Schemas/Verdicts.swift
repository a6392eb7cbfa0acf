/// What a comparison of recursive schemas knows about pairs of their parts.
///
/// A pair counts as compatible while it is being compared. If it then is not, all that was
/// concluded in the meantime is forgotten, since it may rest on that assumption.
struct Verdicts<Pair: Hashable> {
    private var known: [Pair: [Incompatibility]] = [:]
    private var compatible: [Pair] = []

    /// Of an incompatible pair, only the first reason is kept.
    subscript(pair: Pair) -> [Incompatibility]? { known[pair] }

    /// Returns the mark for `finish`.
    mutating func begin(_ pair: Pair) -> Int {
        let old = known.updateValue([], forKey: pair)
        precondition(old == nil, "\(pair) is compared again")
        compatible.append(pair)
        return compatible.count - 1
    }

    mutating func finish(_ mark: Int, with found: [Incompatibility]) {
        precondition(mark < compatible.count, "mark \(mark) of \(compatible.count) assumed pairs")
        guard let first = found.first else { return }
        for pair in compatible[mark...] { known[pair] = nil }
        known[compatible[mark]] = [first]
        compatible.removeSubrange(mark...)
    }
}

extension [Incompatibility] {
    /// One incompatibility of the part that is being compared.
    init(_ rule: String, _ reason: String) {
        self = [Incompatibility(rule: rule, path: "/", reason: reason)]
    }

    /// Adds those of a part, or with `component` those of a field, as far as they are reported.
    mutating func add(
        _ found: [Incompatibility],
        within component: String? = nil,
        _ budget: inout Budget
    ) throws(SchemaError) {
        for one in found.prefix(Swift.max(0, budget.limits.incompatibilities - count)) {
            try budget.spend(reading: one.path)
            let path = component.map { "/" + excerpt($0) + (one.path == "/" ? "" : one.path) }
            append(Incompatibility(rule: one.rule, path: path ?? one.path, reason: one.reason))
        }
    }
}
