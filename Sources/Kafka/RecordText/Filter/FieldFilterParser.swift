import Patterns

/// Reads the text of a ``FieldFilter``.
///
///     any       = all { "or" all }
///     all       = operand { "and" operand }
///     operand   = "not" operand | "(" any ")" | condition
///     condition = name { "." name } ( "=" | "!=" | "<" | "<=" | ">" | ">=" | "~" | "matches" ) value
///
/// A name or a value may be in single or double quotes, within which nothing is escaped.
struct FieldFilterParser {
    typealias Expression = FieldFilter.Expression
    typealias Invalid = RecordFilter.Invalid

    enum Syntax {
        /// The syntax of release 0.3.0: comparisons joined by `and`, and no quoted names.
        case conjunction
        case full
    }

    /// The maximum nesting of parentheses and `not`.
    static let maxDepth = 16
    static let maxConditions = 32
    static let maxPatterns = 4

    private let syntax: Syntax
    private var rest: Substring
    private var depth = 0
    private var openParentheses = 0
    private var conditions = 0
    private var patterns = 0
    private(set) var hasQuotedName = false

    init(_ text: String, syntax: Syntax) {
        self.syntax = syntax
        rest = text.drop(while: \.isWhitespace)
    }

    mutating func parse() throws(Invalid) -> Expression {
        let expression = try any()
        if rest.first == ")" { throw invalid("this ) closes nothing; remove it, or add its (") }
        guard rest.isEmpty else { throw missingOperator }
        return expression
    }

    private mutating func any() throws(Invalid) -> Expression {
        var operands = [try all()]
        while syntax == .full, skip(word: "or") { operands.append(try all()) }
        return .any(operands)
    }

    private mutating func all() throws(Invalid) -> Expression {
        var operands = [try operand()]
        while skip(word: "and") { operands.append(try operand()) }
        return .all(operands)
    }

    private mutating func operand() throws(Invalid) -> Expression {
        guard depth <= Self.maxDepth else {
            throw invalid("it nests more than \(Self.maxDepth) levels; use fewer ( and 'not'")
        }
        depth += 1
        defer { depth -= 1 }
        if syntax == .full, skip(word: "not") { return .not(try operand()) }
        let start = rest
        guard syntax == .full, skip("(") else { return .condition(try condition()) }
        openParentheses += 1
        let inner = try any()
        if rest.isEmpty { throw invalid("this ( is not closed; add a )", at: start) }
        guard skip(")") else { throw missingOperator }
        openParentheses -= 1
        return inner
    }

    private mutating func condition() throws(Invalid) -> FieldCondition {
        conditions += 1
        guard conditions <= Self.maxConditions else {
            throw invalid("it has more than \(Self.maxConditions) conditions; use a pattern")
        }
        let start = rest
        var path = try names()
        let part: FieldFilter.Part
        switch path.isEmpty ? "" : path.removeFirst() {
        case "key": part = .key
        case "value": part = .value
        case "header" where !path.isEmpty:
            (part, path) = (.header(path.joined(separator: ".")), [])
        default:
            throw invalid(
                "expected a field that begins with key, value or header, as in value.total >= 100",
                at: start
            )
        }
        return FieldCondition(part: part, path: path, test: try test())
    }

    private mutating func names() throws(Invalid) -> [String] {
        func endsField(_ character: Character) -> Bool {
            character.isWhitespace || "!<>=~".contains(character)
        }
        var names: [String] = []
        while let next = rest.first, !endsField(next) {
            if next == "." {
                rest.removeFirst()
            } else if syntax == .full, !names.isEmpty, let name = try quoted() {
                guard rest.first.map({ $0 == "." || endsField($0) }) ?? true else {
                    throw invalid("expected a dot or a comparison after a quoted name")
                }
                hasQuotedName = true
                names.append(name)
            } else {
                names.append(take { $0 != "." && !endsField($0) })
            }
        }
        skipWhitespace()
        return names
    }

    private mutating func test() throws(Invalid) -> FieldCondition.Test {
        for comparison in FieldCondition.Comparison.allCases where skip(comparison.rawValue) {
            let isQuoted = rest.first == "\"" || rest.first == "'"
            return .compare(comparison, .init(try value(), isQuoted: isQuoted))
        }
        if skip("~") { return .contains(ShownTextFilter(try value())) }
        guard syntax == .full, skip(word: "matches") else {
            throw invalid(
                "expected one of = != < <= > >= ~ matches after a field; "
                    + "quote a name with spaces, as in value.\"unit price\""
            )
        }
        patterns += 1
        guard patterns <= Self.maxPatterns else {
            throw invalid("it has more than \(Self.maxPatterns) patterns; join some with |")
        }
        let (start, text) = (rest, try value())
        do {
            return .matches(try Pattern(text))
        } catch {
            throw invalid("t" + error.description.dropFirst(), at: start)
        }
    }

    /// Reads a value; an unquoted one ends at a space, and within parentheses also at a `)` that it
    /// did not open.
    private mutating func value() throws(Invalid) -> String {
        defer { skipWhitespace() }
        if let text = try quoted() { return text }
        let (start, isEnclosed) = (rest, openParentheses > 0)
        var open = 0
        let text = take { character in
            open += character == "(" ? 1 : character == ")" ? -1 : 0
            return !character.isWhitespace && !(isEnclosed && open < 0)
        }
        guard !text.isEmpty, text.first != "=" else {
            throw invalid("expected a value to compare; quote one that begins with =", at: start)
        }
        return text
    }

    private mutating func quoted() throws(Invalid) -> String? {
        guard let quote = rest.first, quote == "\"" || quote == "'" else { return nil }
        let start = rest
        rest.removeFirst()
        let text = take { $0 != quote }
        guard rest.popFirst() != nil else {
            throw invalid("this quote is not closed; add a \(quote)", at: start)
        }
        return text
    }

    private mutating func take(while belongs: (Character) -> Bool) -> String {
        let taken = rest.prefix(while: belongs)
        rest = rest[taken.endIndex...]
        return String(taken)
    }

    private mutating func skip(_ symbol: String) -> Bool {
        guard rest.starts(with: symbol) else { return false }
        rest = rest.dropFirst(symbol.count)
        skipWhitespace()
        return true
    }

    /// Skips `word` if it comes next, ignoring case.
    private mutating func skip(word: String) -> Bool {
        let found = rest.prefix { !$0.isWhitespace && !"(\"'".contains($0) }
        guard found.lowercased() == word else { return false }
        rest = rest[found.endIndex...]
        skipWhitespace()
        return true
    }

    private mutating func skipWhitespace() { rest = rest.drop(while: \.isWhitespace) }

    private var missingOperator: Invalid {
        invalid("expected 'and' or 'or' between conditions, and quotes around text with spaces")
    }

    private func invalid(_ failure: String, at place: Substring? = nil) -> Invalid {
        let position = rest.base[..<(place ?? rest).startIndex].count + 1
        return Invalid(
            message: "the field filter (where) is not valid at character \(position): \(failure)"
        )
    }
}
