/// Caches the verdicts on pairs of parts during a comparison of recursive schemas.
///
/// A pair is assumed compatible while it is being compared. If it turns out not to be, all verdicts
/// reached in the meantime are forgotten, since they may rest on that assumption.
struct Verdicts<Pair: Hashable> {
    private var known: [Pair: [Incompatibility]] = [:]
    private var compatible: [Pair] = []

    /// Only the first reason of an incompatible pair is kept.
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

    /// Adds the incompatibilities of a part, or with `component` of a field, up to the reporting
    /// limit.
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
