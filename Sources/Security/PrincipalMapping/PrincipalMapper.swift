import Patterns

/// Turns the subject of a client's certificate into a user name, by `ssl.principal.mapping.rules`.
///
/// The rules have commas between them, and the first that applies decides:
///
/// | rule | applies | gives |
/// |---|---|---|
/// | `DEFAULT` | always | the subject |
/// | `RULE:pattern/replacement/` | if the pattern matches the whole subject | the replacement |
/// | the same with `L` or `U` after it | | that in lower or upper case |
package struct PrincipalMapper: Sendable {
    private enum Rule {
        case unchanged
        case replace(Pattern, Replacement, LetterCase)
    }

    private enum LetterCase { case unchanged, lower, upper }

    private var rules: [Rule] = []

    package init(rules text: String) throws(InvalidMappingRule) {
        var rest = Array(text.utf8)[...]
        while true {
            rest = rest.drop { Self.isSpace($0) || $0 == UInt8(ascii: ",") }
            guard !rest.isEmpty else { return }
            do {
                rules.append(try Self.takeRule(from: &rest))
            } catch {
                throw InvalidMappingRule("rule \(rules.count + 1): \(error)")
            }
        }
    }

    /// `nil` if no rule applies.
    package func name(for subject: String) -> String? {
        for rule in rules {
            guard case .replace(let pattern, let replacement, let letters) = rule else {
                return subject
            }
            guard pattern.matchesWhole(subject) else { continue }
            let name = replacement.replacingAll(pattern, in: subject)
            return switch letters {
            case .unchanged: name
            case .lower: name.lowercased()
            case .upper: name.uppercased()
            }
        }
        return nil
    }

    // MARK: Parsing

    private static func takeRule(
        from rest: inout ArraySlice<UInt8>
    ) throws(InvalidMappingRule) -> Rule {
        let rule: Rule
        if take("DEFAULT", from: &rest) {
            rule = .unchanged
        } else {
            guard take("RULE:", from: &rest) else { throw .syntax }
            let pattern = try compile(try takePart(from: &rest))
            let replacement = try Replacement(try takePart(from: &rest), groups: pattern.groupCount)
            let letters: LetterCase =
                take("L", from: &rest) ? .lower : take("U", from: &rest) ? .upper : .unchanged
            rule = .replace(pattern, replacement, letters)
        }
        rest = rest.drop(while: isSpace)
        guard rest.isEmpty || take(",", from: &rest) else { throw .syntax }
        return rule
    }

    private static func compile(_ text: ArraySlice<UInt8>) throws(InvalidMappingRule) -> Pattern {
        do {
            return try Pattern(String(decoding: text, as: UTF8.self), capturing: true)
        } catch .syntax(let message) {
            throw InvalidMappingRule("the pattern is not in RE2's syntax: \(message)")
        } catch {
            throw InvalidMappingRule("the pattern is too large; split it into several rules")
        }
    }

    /// Consumes the text up to and including the next unescaped slash.
    private static func takePart(
        from rest: inout ArraySlice<UInt8>
    ) throws(InvalidMappingRule) -> ArraySlice<UInt8> {
        var end = rest.startIndex
        while end < rest.endIndex, rest[end] != UInt8(ascii: "/") {
            end += rest[end] == UInt8(ascii: "\\") ? 2 : 1
        }
        guard end < rest.endIndex else { throw .syntax }
        defer { rest = rest[(end + 1)...] }
        return rest[..<end]
    }

    private static func take(_ word: String, from rest: inout ArraySlice<UInt8>) -> Bool {
        guard rest.starts(with: word.utf8) else { return false }
        rest = rest.dropFirst(word.utf8.count)
        return true
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || (9...13).contains(byte) }
}

/// The reason why a text is not a valid list of mapping rules.
package struct InvalidMappingRule: Error, Equatable, CustomStringConvertible {
    static let syntax = Self(
        "expected DEFAULT, or RULE:pattern/replacement/ with an optional L or U after it"
    )

    package let description: String

    init(_ description: String) { self.description = description }
}
