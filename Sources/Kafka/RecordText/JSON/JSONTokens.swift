/// Where the names and values of a JSON document lie in its bytes.
///
/// A search reads every record, so this builds no tree, and reuses its memory. Unless it is
/// strict, it also takes what producers write and `ExactJSON` refuses: repeated names, any bytes in a string, numbers of any
/// size, `NaN` and `Infinity`, and a byte order mark.
package struct JSONTokens: Sendable {
    package enum Kind: Sendable { case object, array, string, literal }

    /// An array is followed by its items, and an object by each name and its value.
    package struct Token: Sendable {
        package let kind: Kind
        /// Whether there is white space between the tokens inside it.
        package var hasSpace = false
        /// With the brackets or quotes.
        package var range: Range<Int>
        /// The index of the first token that is not inside this one.
        package var next: Int
    }

    package enum Failure: Error { case notJSON, beyondLimits }

    package struct Rules: Sendable {
        let maxDepth: Int
        let maxTokens: Int
        /// Deeper values are checked, and get no tokens; the document itself is at depth 1.
        let listedDepth: Int
        /// Whether strings and numbers must be as RFC 8259 says.
        let isStrict: Bool

        package init(
            maxDepth: Int = JSONTokens.maxDepth,
            maxTokens: Int = JSONTokens.maxTokens,
            listedDepth: Int = .max,
            isStrict: Bool = false
        ) {
            (self.maxDepth, self.maxTokens) = (maxDepth, maxTokens)
            (self.listedDepth, self.isStrict) = (listedDepth, isStrict)
        }
    }

    package static let maxDepth = 200
    package static let maxTokens = 400_000
    private static let words = ["true", "false", "null", "NaN", "Infinity", "-Infinity"]

    /// Empty if the bytes are no document.
    package private(set) var all: [Token] = []
    /// The next byte; after a failure, about where it is.
    package private(set) var at = 0
    private var spaceCount = 0
    private let rules: Rules

    package init(_ rules: Rules = Rules()) { self.rules = rules }

    /// Whether the bytes begin like an object, an array or a string.
    static func mayBegin(_ bytes: UnsafeRawBufferPointer) -> Bool {
        let first = bytes[start(of: bytes)...].first { $0 > 0x20 }.map { Unicode.Scalar($0) }
        return first == "{" || first == "[" || first == "\""
    }

    private static func start(of bytes: UnsafeRawBufferPointer) -> Int {
        bytes.count >= 3 && bytes[0] == 0xef && bytes[1] == 0xbb && bytes[2] == 0xbf ? 3 : 0
    }

    mutating func clear() { all.removeAll(keepingCapacity: true) }

    package mutating func read(_ bytes: UnsafeRawBufferPointer) throws(Failure) {
        clear()
        at = Self.start(of: bytes)
        do throws(Failure) {
            try value(bytes, depth: 1)
            guard peek(bytes) == nil else { throw .notJSON }
        } catch {
            clear()
            throw error
        }
    }

    private mutating func value(_ bytes: UnsafeRawBufferPointer, depth: Int) throws(Failure) {
        guard let first = peek(bytes) else { throw .notJSON }
        guard all.count < rules.maxTokens else { throw .beyondLimits }
        let (start, index, isListed) = (at, all.count, depth <= rules.listedDepth)
        guard first == "{" || first == "[" else {
            if first == "\"" { try skipString(bytes) } else { try skipLiteral(bytes) }
            let kind: Kind = first == "\"" ? .string : .literal
            if isListed { all.append(Token(kind: kind, range: start..<at, next: index + 1)) }
            return
        }
        guard depth <= rules.maxDepth else { throw .beyondLimits }
        if isListed {
            all.append(Token(kind: first == "{" ? .object : .array, range: start..<at, next: index))
        }
        at += 1
        var isFirst = true
        let earlierSpaces = spaceCount
        while !skip(first == "{" ? "}" : "]", bytes) {
            guard isFirst || skip(",", bytes) else { throw .notJSON }
            isFirst = false
            if first == "{" {
                guard peek(bytes) == "\"" else { throw .notJSON }
                try value(bytes, depth: depth + 1)
                guard skip(":", bytes) else { throw .notJSON }
            }
            try value(bytes, depth: depth + 1)
        }
        guard isListed else { return }
        (all[index].range, all[index].next) = (start..<at, all.count)
        all[index].hasSpace = spaceCount != earlierSpaces
    }

    private mutating func skipString(_ bytes: UnsafeRawBufferPointer) throws(Failure) {
        guard let end = JSONString.end(in: bytes, from: at, isStrict: rules.isStrict) else {
            throw .notJSON
        }
        at = end
    }

    private mutating func skipLiteral(_ bytes: UnsafeRawBufferPointer) throws(Failure) {
        var end = at
        func skip(_ one: Unicode.Scalar, or other: Unicode.Scalar? = nil) -> Bool {
            guard end < bytes.count, case let next = Unicode.Scalar(bytes[end]),
                next == one || next == other
            else { return false }
            end += 1
            return true
        }
        func digits() -> Bool {
            let start = end
            while end < bytes.count, bytes[end] &- 48 < 10 { end += 1 }
            return end > start
        }
        _ = skip("-")
        var isNumber = (skip("0") || digits()) && (!skip(".") || digits())
        if isNumber, skip("e", or: "E") {
            _ = skip("+", or: "-")
            isNumber = digits()
        }
        if isNumber { return at = end }
        let words = Self.words.prefix(rules.isStrict ? 3 : .max)
        guard let word = words.first(where: { bytes[at...].starts(with: $0.utf8) }) else {
            throw .notJSON
        }
        at += word.utf8.count
    }

    private mutating func skip(_ symbol: Unicode.Scalar, _ bytes: UnsafeRawBufferPointer) -> Bool {
        guard peek(bytes) == symbol else { return false }
        at += 1
        return true
    }

    /// Skips white space, and returns the byte after it.
    private mutating func peek(_ bytes: UnsafeRawBufferPointer) -> Unicode.Scalar? {
        while at < bytes.count {
            let byte = bytes[at]
            guard byte == 0x20 || byte == 9 || byte == 10 || byte == 13 else { return .init(byte) }
            at += 1
            spaceCount &+= 1
        }
        return nil
    }
}
