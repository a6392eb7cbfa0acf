import Patterns

/// The reason why a text is not a valid list of mapping rules.
package struct InvalidMappingRule: Error, Equatable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// The `L` or `U` at the end of a rule.
enum LetterCase {
    case unchanged, lower, upper

    init(takingFrom rest: inout ArraySlice<UInt8>) {
        self = rest.take("L") ? .lower : rest.take("U") ? .upper : .unchanged
    }

    func applied(to name: String) -> String {
        switch self {
        case .unchanged: name
        case .lower: name.lowercased()
        case .upper: name.uppercased()
        }
    }
}

extension Pattern {
    convenience init(ofRule text: ArraySlice<UInt8>) throws(InvalidMappingRule) {
        do {
            try self.init(String(decoding: text, as: UTF8.self), capturing: true)
        } catch .syntax(let message) {
            throw InvalidMappingRule("the pattern is not in RE2's syntax: \(message)")
        } catch {
            throw InvalidMappingRule("the pattern is too large; split it into several rules")
        }
    }
}

extension ArraySlice<UInt8> {
    /// Consumes `word` if the text begins with it.
    mutating func take(_ word: String) -> Bool {
        guard starts(with: word.utf8) else { return false }
        self = dropFirst(word.utf8.count)
        return true
    }
}
