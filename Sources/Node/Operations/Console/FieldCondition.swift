import JSONParsing
import Patterns

/// One comparison of a ``FieldFilter``, as in `value.total >= 100`.
struct FieldCondition: Sendable {
    /// Longer operators come first, since they begin like the shorter ones.
    enum Comparison: String, CaseIterable {
        case notEqual = "!="
        case atLeast = ">="
        case atMost = "<="
        case equal = "="
        case above = ">"
        case below = "<"
    }

    enum Test {
        case compare(Comparison, String)
        case contains(TextFilter)
        case matches(Pattern)
    }

    let part: FieldFilter.Part
    let path: [String]
    let test: Test

    /// Whether the condition holds; never for a missing field, and for an array if it holds for any
    /// item.
    ///
    /// Patterns subtract their worst-case steps from `budget`, and match nothing once it is
    /// negative.
    func holds(in document: FieldFilter.Document, budget: inout Int) -> Bool {
        func holds(in json: ExactJSON, at path: ArraySlice<String>) -> Bool {
            switch json {
            case .array(let items):
                if let index = path.first.flatMap({ Int($0) }) {
                    return items.indices.contains(index)
                        && holds(in: items[index], at: path.dropFirst())
                }
                return items.contains { holds(in: $0, at: path) }
            case .object(let members):
                if let name = path.first, let member = json[name] {
                    return holds(in: member, at: path.dropFirst())
                }
                return document.wrapsUnions && members.count == 1
                    && holds(in: members[0].value, at: path)
            default: return path.isEmpty && passes(json, budget: &budget)
            }
        }
        return holds(in: document.json, at: path[...])
    }

    private func passes(_ json: ExactJSON, budget: inout Int) -> Bool {
        let text = json.stringValue ?? json.text
        switch test {
        case .contains(let search): return search.isEmpty || search.occurs(in: text)
        case .matches(let pattern):
            budget -= (text.utf8.count + 1) * pattern.programSize
            return budget >= 0 && pattern.firstMatch(in: text, from: 0) != nil
        case .compare(let comparison, let operand):
            return Self.compare(text, isString: json.stringValue != nil, comparison, operand)
        }
    }

    private static func compare(
        _ text: String,
        isString: Bool,
        _ comparison: Comparison,
        _ operand: String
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
        let testsEquality = [.equal, .notEqual].contains(comparison)
        // Protobuf's JSON has 64-bit numbers as strings, so those are ordered as numbers too.
        if !isString || !testsEquality,
            let result = order(Int128(text), Int128(operand))
                ?? order(Double(text), Double(operand))
        {
            return result
        }
        return (testsEquality || isString && Double(operand) == nil)
            && order(text, operand) == true
    }
}
