/// Conditions on a record's fields, as in `value.total >= 100 and (key = a or key matches ^b)`.
enum FieldFilter {
    /// The part of a record that a condition tests.
    enum Part: Equatable, Sendable {
        case key, value
        case header(String)
    }

    indirect enum Expression: Sendable {
        case condition(FieldCondition)
        case all([Expression])
        case any([Expression])
        case not(Expression)
    }

    /// `nil` for a blank text.
    static func parse(_ text: String) throws(RecordFilter.Invalid) -> Expression? {
        guard !text.allSatisfy(\.isWhitespace) else { return nil }
        // In release 0.3.0 a quote was part of a name. Filters in that syntax still match the same
        // records.
        var earlier = FieldFilterParser(text, syntax: .conjunction)
        var parser = FieldFilterParser(text, syntax: .full)
        let literal = try? earlier.parse()
        do {
            let parsed = try parser.parse()
            return if let literal, parser.hasQuotedName { .any([parsed, literal]) } else { parsed }
        } catch {
            guard let literal else { throw error }
            return literal
        }
    }
}
