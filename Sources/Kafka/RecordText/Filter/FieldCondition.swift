import Patterns

/// One comparison of a ``FieldFilter``, as in `value.total >= 100`.
///
/// It and its operand are classes, so that testing a record copies none of their parts.
final class FieldCondition: Sendable {
    /// Longer operators come first, since they begin like the shorter ones.
    enum Comparison: String, CaseIterable {
        case notEqual = "!="
        case atLeast = ">="
        case atMost = "<="
        case equal = "="
        case above = ">"
        case below = "<"

        var testsEquality: Bool { self == .equal || self == .notEqual }
    }

    final class Operand: Sendable {
        let text: String
        /// A quoted operand equals only the same characters: "0042" is not 42.
        let isQuoted: Bool
        let integer: Int128?
        let real: Double?
        let hexBytes: [UInt8]?

        init(_ text: String, isQuoted: Bool) {
            (self.text, self.isQuoted) = (text, isQuoted)
            // As a number, NaN would not equal itself.
            (integer, real) = (Int128(text), Double(text).flatMap { $0.isNaN ? nil : $0 })
            hexBytes = ShownTextFilter.hexBytes(of: text)
        }
    }

    enum Test {
        case compare(Comparison, Operand)
        case contains(ShownTextFilter)
        case matches(Pattern)
    }

    struct Document {
        let bytes: UnsafeRawBufferPointer
        /// Empty for text that is not JSON.
        let tokens: [JSONTokens.Token]
        let syntax: ShownPart.Text.Syntax

        /// Calls `body` with a literal, or with the characters of a string.
        func withText<Result>(at index: Int, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
            let range = tokens[index].range
            guard tokens[index].kind == .string else { return body(bytes.part(range)) }
            return JSONEscapes.all.replacing(in: bytes.part(range.dropFirst().dropLast()), body)
        }
    }

    let part: FieldFilter.Part
    let path: [String]
    let test: Test

    init(part: FieldFilter.Part, path: [String], test: Test) {
        (self.part, self.path, self.test) = (part, path, test)
    }

    /// Whether the condition holds; never for a missing field, and for an array if it holds for any
    /// item.
    ///
    /// A whole key or value, and an object, are also tested as the text that is shown.
    ///
    /// Patterns subtract their worst-case steps from `budget`, and match nothing once it is
    /// negative.
    func holds(in document: Document, budget: inout Int) -> Bool {
        guard document.tokens.isEmpty else { return holds(in: document, at: 0, step: 0, &budget) }
        guard path.isEmpty else { return false }
        if case .compare(let comparison, _) = test, !comparison.testsEquality {
            return passes(document.bytes, .string, &budget)
        }
        return passes(whole: document.bytes, inside: nil, &budget)
    }

    /// `step` counts the names of the path that led to the token at `index`.
    private func holds(in document: Document, at index: Int, step: Int, _ budget: inout Int) -> Bool
    {
        let (token, isReached) = (document.tokens[index], step == path.count)
        var (inside, isWhole): (Bool?, Bool) = (nil, index == 0)
        switch token.kind {
        case .string, .literal:
            let kind = index == 0 && document.syntax == .identifier ? .string : token.kind
            inside = isReached && document.withText(at: index) { passes($0, kind, &budget) }
        case .array:
            let wanted = isReached ? nil : Int(path[step])
            var (item, position) = (index + 1, 0)
            while item < token.next, inside != true {
                if wanted == nil || wanted == position {
                    inside = holds(
                        in: document,
                        at: item,
                        step: step + (wanted == nil ? 0 : 1),
                        &budget
                    )
                }
                (item, position) = (document.tokens[item].next, position + 1)
            }
            if case .compare(_, let operand) = test, operand.text.utf8.first == UInt8(ascii: "[") {
                isWhole = true
            }
        case .object:
            var name = index + 1
            while !isReached, name < token.next, inside != true {
                if document.withText(at: name, { $0.elementsEqual(path[step].utf8) }) {
                    inside = holds(in: document, at: name + 1, step: step + 1, &budget)
                }
                name = document.tokens[name + 1].next
            }
            let hasOneMember =
                index + 1 < token.next && document.tokens[index + 2].next == token.next
            if inside == nil, document.syntax == .avro, hasOneMember {
                inside = holds(in: document, at: index + 2, step: step, &budget)
            } else {
                isWhole = true
            }
        }
        guard isReached, isWhole else { return inside == true }
        let text = index == 0 ? document.bytes : document.bytes.part(token.range)
        return passes(whole: text, inside: inside, &budget)
    }

    /// `inside` is the result for the items or the value within that text, if it has any.
    private func passes(whole: UnsafeRawBufferPointer, inside: Bool?, _ budget: inout Int) -> Bool {
        switch test {
        case .contains(let search): return inside == true || search.occurs(in: whole)
        case .matches:
            return inside == true
                || JSONEscapes.anySpelling(of: whole) { passes($0, .string, &budget) }
        case .compare(let comparison, let operand):
            guard comparison.testsEquality else { return inside == true }
            // An escape has at most six times the bytes of its character.
            let isEqual =
                whole.count <= 6 * operand.text.utf8.count
                && (operand.hexBytes?.elementsEqual(whole) == true && !whole.isPrintable
                    || JSONEscapes.anySpelling(of: whole) {
                        String(decoding: $0, as: UTF8.self) == operand.text
                    })
            return comparison == .equal ? inside == true || isEqual : inside != false && !isEqual
        }
    }

    private func passes(
        _ bytes: UnsafeRawBufferPointer,
        _ kind: JSONTokens.Kind,
        _ budget: inout Int
    ) -> Bool {
        switch test {
        case .contains(let search): return search.occurs(in: bytes)
        case .matches(let pattern):
            budget -= (bytes.count + 1) * pattern.programSize
            return budget >= 0
                && pattern.firstMatch(in: String(decoding: bytes, as: UTF8.self), from: 0) != nil
        case .compare(let comparison, let operand):
            let text = String(decoding: bytes, as: UTF8.self)
            return Self.compare(text, isString: kind == .string, comparison, operand)
        }
    }

    private static func compare(
        _ text: String,
        isString: Bool,
        _ comparison: Comparison,
        _ operand: Operand
    ) -> Bool {
        func order<Value: Comparable>(_ found: Value?, _ wanted: Value?) -> Bool? {
            guard let found, let wanted else { return nil }
            return switch comparison {
            case .equal: found == wanted
            case .notEqual: found != wanted
            case .above: found > wanted
            case .atLeast: found >= wanted
            case .below: found < wanted
            case .atMost: found <= wanted
            }
        }
        // Protobuf's JSON has 64-bit numbers as strings, so those are ordered as numbers too.
        if operand.real != nil, !comparison.testsEquality || !isString && !operand.isQuoted,
            let result = order(Int128(text), operand.integer) ?? order(Double(text), operand.real)
        {
            return result
        }
        return (comparison.testsEquality || isString && operand.real == nil)
            && order(text, operand.text) == true
    }
}
