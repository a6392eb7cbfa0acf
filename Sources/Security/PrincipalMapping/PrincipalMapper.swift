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
    private static let syntax = InvalidMappingRule(
        "expected DEFAULT, or RULE:pattern/replacement/ with an optional L or U after it"
    )

    private enum Rule {
        case unchanged
        case replace(Pattern, Replacement, LetterCase)
    }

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
            return letters.applied(to: replacement.replacing(pattern, in: subject))
        }
        return nil
    }

    // MARK: Parsing

    private static func takeRule(
        from rest: inout ArraySlice<UInt8>
    ) throws(InvalidMappingRule) -> Rule {
        let rule: Rule
        if rest.take("DEFAULT") {
            rule = .unchanged
        } else {
            guard rest.take("RULE:") else { throw syntax }
            let pattern = try Pattern(ofRule: try takePart(from: &rest))
            let replacement = try Replacement(try takePart(from: &rest), groups: pattern.groupCount)
            rule = .replace(pattern, replacement, LetterCase(takingFrom: &rest))
        }
        rest = rest.drop(while: isSpace)
        guard rest.isEmpty || rest.take(",") else { throw syntax }
        return rule
    }

    /// Consumes the text up to and including the next unescaped slash.
    private static func takePart(
        from rest: inout ArraySlice<UInt8>
    ) throws(InvalidMappingRule) -> ArraySlice<UInt8> {
        var end = rest.startIndex
        while end < rest.endIndex, rest[end] != UInt8(ascii: "/") {
            end += rest[end] == UInt8(ascii: "\\") ? 2 : 1
        }
        guard end < rest.endIndex else { throw syntax }
        defer { rest = rest[(end + 1)...] }
        return rest[..<end]
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || (9...13).contains(byte) }
}
