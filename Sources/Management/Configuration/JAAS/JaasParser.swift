/// Reads Java's login configuration; since it holds passwords, no error quotes it.
///
///     file:    (name "{" module* "}" ";")*
///     module:  class flag (option "=" value)* ";"
struct JaasParser {
    private enum Token: Equatable {
        /// A word, or a quoted string.
        case text([UInt8])
        case mark(Unicode.Scalar)
    }

    private static let flags = ["required", "requisite", "sufficient", "optional"]
    private static let escapes = Dictionary(
        uniqueKeysWithValues: zip("abtnvfr".utf8, UInt8(7)...13)
    )

    private let bytes: [UInt8]
    private var rest: ArraySlice<UInt8>
    /// `nil` at the end.
    private var token: Token?

    /// Parses the value of `sasl.jaas.config`.
    static func module(in text: String) throws(ConfigurationError) -> LoginModule {
        var parser = try JaasParser(text)
        let module = try parser.module()
        guard parser.token == nil else { throw parser.expected("only one login module") }
        return module
    }

    static func sections(in text: String) throws(ConfigurationError) -> [String: [LoginModule]] {
        var parser = try JaasParser(text)
        var sections: [String: [LoginModule]] = [:]
        while parser.token != nil {
            let name = try parser.text("the name of a section")
            guard sections[name] == nil else { throw parser.expected("each section only once") }
            guard try parser.take("{") else { throw parser.expected("{") }
            var modules: [LoginModule] = []
            while try !parser.take("}") { modules.append(try parser.module()) }
            sections[name] = modules
            _ = try parser.take(";")
        }
        return sections
    }

    private init(_ text: String) throws(ConfigurationError) {
        bytes = Array(text.utf8)
        rest = bytes[...]
        guard bytes.count <= TextFile.maxBytes else { throw expected("at most 1 MiB") }
        try advance()
    }

    private mutating func module() throws(ConfigurationError) -> LoginModule {
        var module = LoginModule(className: try text("the class of a login module"))
        guard Self.flags.contains(try text("required after the class").lowercased()) else {
            throw expected("required after the class")
        }
        while try !take(";") {
            let name = try text("an option, or ; after the last; put values in quotes")
            guard try take("=") else { throw expected("= after an option's name") }
            module.set(name, to: try text("a value in quotes"))
        }
        return module
    }

    private mutating func text(_ what: String) throws(ConfigurationError) -> String {
        guard case .text(let text) = token else { throw expected(what) }
        try advance()
        return String(decoding: text, as: UTF8.self)
    }

    private mutating func take(_ mark: Unicode.Scalar) throws(ConfigurationError) -> Bool {
        guard token == .mark(mark) else { return false }
        try advance()
        return true
    }

    private func expected(_ what: String) -> ConfigurationError {
        let line = bytes[..<rest.startIndex].count { $0 == 0x0a } + 1
        return ConfigurationError("line \(line): expected \(what)")
    }

    // MARK: Tokens

    private static func isOfWord(_ byte: UInt8) -> Bool {
        let character = Character(Unicode.Scalar(byte))
        return byte >= 0x80 || character.isLetter || character.isNumber
            || "._-$*".utf8.contains(byte)
    }

    private mutating func advance() throws(ConfigurationError) {
        try skipSpaceAndComments()
        let word = rest.prefix(while: Self.isOfWord)
        if !word.isEmpty {
            rest = rest.dropFirst(word.count)
            token = .text(Array(word))
        } else if let byte = rest.popFirst() {
            token =
                try "\"'".utf8.contains(byte)
                ? .text(quoted(by: byte)) : .mark(Unicode.Scalar(byte))
        } else {
            token = nil
        }
    }

    private mutating func skipSpaceAndComments() throws(ConfigurationError) {
        while true {
            rest = rest.drop { $0 <= 0x20 }
            if rest.starts(with: "//".utf8) {
                rest = rest.drop { $0 != 0x0a && $0 != 0x0d }
                continue
            }
            guard rest.starts(with: "/*".utf8) else { return }
            let end = rest.indices.dropFirst(2).first { rest[$0...].starts(with: "*/".utf8) }
            guard let end else { throw expected("the end of the comment") }
            rest = rest[end...].dropFirst(2)
        }
    }

    private mutating func quoted(by quote: UInt8) throws(ConfigurationError) -> [UInt8] {
        var text: [UInt8] = []
        while let byte = rest.first, byte != 0x0a, byte != 0x0d {
            rest = rest.dropFirst()
            if byte == quote { return text }
            text += byte == UInt8(ascii: "\\") ? escaped() : [byte]
        }
        throw expected("a closing quote")
    }

    /// Reads the escape after a backslash: a control character's letter, an octal number below 256,
    /// or any byte.
    private mutating func escaped() -> [UInt8] {
        guard let first = rest.first else { return [] }
        let digits = rest.prefix(first <= 0x33 ? 3 : 2).prefix { (0x30...0x37).contains($0) }
        rest = rest.dropFirst(max(1, digits.count))
        guard let code = UInt8(String(decoding: digits, as: UTF8.self), radix: 8) else {
            return [Self.escapes[first] ?? first]
        }
        return Array(String(Unicode.Scalar(code)).utf8)
    }
}
