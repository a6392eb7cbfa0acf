import Patterns

/// `RULE:[count:format](pattern)s/from/to/g/L`, of which all after the brackets is optional.
///
/// It applies to a principal with that many components, if the pattern matches the whole text that the
/// format gives. In the format, `$0` is the realm, and `$1` and `$2` are the components.
struct KerberosRule: Sendable {
    private static let syntax = InvalidMappingRule(
        "expected DEFAULT, or RULE:[1:$1@$0](pattern)s/from/to/ with an optional /L or /U after it"
    )

    private enum Part {
        case text(String)
        case parameter(Int)
    }

    private let componentCount: Int
    private let format: [Part]
    private var condition: Pattern?
    private var substitution: (from: Pattern, to: Replacement, limit: Int)?
    private let letters: LetterCase

    init(_ text: ArraySlice<UInt8>) throws(InvalidMappingRule) {
        var rest = text
        func take(upTo mark: Unicode.Scalar) throws(InvalidMappingRule) -> ArraySlice<UInt8> {
            guard let end = rest.firstIndex(of: UInt8(ascii: mark)) else { throw Self.syntax }
            defer { rest = rest[end...].dropFirst() }
            return rest[..<end]
        }
        guard rest.take("RULE:["), let count = Self.number(try take(upTo: ":")) else {
            throw Self.syntax
        }
        componentCount = count
        format = try Self.parts(of: try take(upTo: "]"), components: count)
        if rest.take("(") { condition = try Pattern(ofRule: try take(upTo: ")")) }
        if rest.take("s/") {
            let from = try Pattern(ofRule: try take(upTo: "/"))
            let to = try Replacement(try take(upTo: "/"), groups: from.groupCount, isStrict: true)
            substitution = (from, to, rest.take("g") ? .max : 1)
        }
        _ = rest.take("/")
        letters = LetterCase(takingFrom: &rest)
        guard rest.isEmpty else { throw Self.syntax }
    }

    /// `nil` if the rule does not apply.
    func user(of name: KerberosName) -> String? {
        guard name.components.count == componentCount else { return nil }
        let parameters = [name.realm] + name.components
        let base = format.reduce(into: "") { base, part in
            switch part {
            case .text(let text): base += text
            case .parameter(let index): base += parameters[index]
            }
        }
        guard condition?.matchesWhole(base) ?? true else { return nil }
        let replaced = substitution.map { $0.to.replacing($0.from, in: base, limit: $0.limit) }
        return letters.applied(to: replaced ?? base)
    }

    private static func parts(
        of format: ArraySlice<UInt8>,
        components: Int
    ) throws(InvalidMappingRule) -> [Part] {
        let pieces = format.split(separator: UInt8(ascii: "$"), omittingEmptySubsequences: false)
        var parts = [Part.text(String(decoding: pieces[0], as: UTF8.self))]
        for piece in pieces.dropFirst() {
            let digits = piece.prefix(while: isDigit)
            guard let index = number(digits), index <= components else {
                throw InvalidMappingRule("expected a number from 0 to \(components) after $")
            }
            let text = String(decoding: piece.dropFirst(digits.count), as: UTF8.self)
            parts += [.parameter(index), .text(text)]
        }
        return parts
    }

    private static func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) }

    private static func number(_ digits: ArraySlice<UInt8>) -> Int? {
        digits.allSatisfy(isDigit) ? Int(String(decoding: digits, as: UTF8.self)) : nil
    }
}
