import Bytes
import ClusterMetadata
import JSONParsing
import Platform
import RecordText

/// A value in a request's body, which shares the body's bytes.
///
/// Its errors name the value, and say what was expected.
struct RequestJSON: Sendable {
    private final class Document: Sendable {
        let bytes: ByteSlice
        let tokens: [JSONTokens.Token]

        init(_ bytes: ByteSlice, _ tokens: [JSONTokens.Token]) {
            (self.bytes, self.tokens) = (bytes, tokens)
        }
    }

    static let maxDepth = 100
    private static let maxTokens = 1_000_000
    /// A record's key and value are at this depth, and need no tokens for their insides.
    private static let rules = JSONTokens.Rules(
        maxDepth: maxDepth,
        maxTokens: maxTokens,
        listedDepth: 4,
        isStrict: true
    )

    private let document: Document
    private let index: Int
    private let name: StaticString

    private init(_ document: Document, _ index: Int, _ name: StaticString) {
        (self.document, self.index, self.name) = (document, index, name)
    }

    /// An empty body stands for an empty object.
    init(parsing body: [UInt8]) throws(ProxyError) {
        let bytes = body.isEmpty ? ByteSlice("{}") : ByteSlice(body)
        var tokens = JSONTokens(Self.rules)
        do throws(JSONTokens.Failure) {
            try bytes.withUnsafeBytes { (raw) throws(JSONTokens.Failure) in try tokens.read(raw) }
        } catch .beyondLimits {
            throw ProxyError(
                .tooLarge,
                "the body is nested deeper than \(Self.maxDepth) levels, or has more than \(Self.maxTokens) names and values around its records' contents; send less"
            )
        } catch {
            throw ProxyError(
                .badRequest,
                "the body is invalid at byte \(tokens.at); expected one JSON object, in UTF-8"
            )
        }
        self.init(Document(bytes, tokens.all), 0, "the body")
    }

    /// The memory for the tokens, and for the records and the response that are made of them.
    var memory: Int { document.tokens.count * 96 }

    private var token: JSONTokens.Token { document.tokens[index] }

    /// As it is written.
    var bytes: ByteSlice { document.bytes[token.range] }

    var isNull: Bool {
        token.kind == .literal && document.bytes[token.range.lowerBound] == UInt8(ascii: "n")
    }

    func invalid(_ expected: String) -> ProxyError {
        ProxyError(.badBody, "\(name) must be \(expected)")
    }

    // MARK: Objects and lists

    private func isName(_ at: Int, _ name: StaticString) -> Bool {
        let range = document.tokens[at].range
        return range.count == name.utf8CodeUnitCount + 2
            && document.bytes.withUnsafeBytes {
                $0[range].dropFirst().starts(
                    with: UnsafeBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount)
                )
            }
    }

    /// The indices of an object's names; each is followed by its value.
    private var names: some Sequence<Int> {
        sequence(state: index + 1) { [document, token] at -> Int? in
            guard token.kind == .object, at < token.next else { return nil }
            defer { at = document.tokens[at + 1].next }
            return at
        }
    }

    /// `nil` for a member that is missing or null.
    subscript(name: StaticString) -> RequestJSON? {
        guard let at = names.first(where: { isName($0, name) }) else { return nil }
        let member = RequestJSON(document, at + 1, name)
        return member.isNull ? nil : member
    }

    var isEmpty: Bool { token.next == index + 1 }

    func required(_ member: StaticString) throws(ProxyError) -> RequestJSON {
        guard let found = self[member] else { throw invalid("an object with \(member)") }
        return found
    }

    /// Refuses other and repeated members, since a misspelt `value` would write a tombstone.
    func allow(_ allowed: [StaticString]) throws(ProxyError) {
        guard token.kind == .object else { throw invalid("an object") }
        var seen: UInt64 = 0
        for at in names {
            guard let place = allowed.firstIndex(where: { isName(at, $0) }), seen & 1 << place == 0
            else {
                let found = try RequestJSON(document, at, name).text().quotedInput
                throw invalid(
                    "an object with \(allowed.map { "\($0)" }.joined(separator: ", ")), each at most once; remove \(found)"
                )
            }
            seen |= 1 << place
        }
    }

    func list(atMost limit: Int, of item: StaticString) throws(ProxyError) -> [RequestJSON] {
        guard token.kind == .array else { throw invalid("a list") }
        var (items, at) = ([RequestJSON](), index + 1)
        while at < token.next {
            guard items.count < limit else {
                throw ProxyError(
                    .tooLarge,
                    "\(name) may have at most \(limit) entries; send several requests"
                )
            }
            items.append(RequestJSON(document, at, item))
            at = document.tokens[at].next
        }
        return items
    }

    // MARK: Scalars

    /// A string's characters in UTF-8.
    func utf8() throws(ProxyError) -> ByteSlice {
        guard token.kind == .string else { throw invalid("a string") }
        let inside = document.bytes[token.range.lowerBound + 1..<token.range.upperBound - 1]
        return inside.withUnsafeBytes {
            JSONEscapes.occur(in: $0)
                ? JSONEscapes.all.replacing(in: $0) { ByteSlice(copying: $0) } : inside
        }
    }

    func text() throws(ProxyError) -> String {
        try utf8().withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
    }

    /// A string's characters, or a literal as it is written; Confluent's proxy takes both for settings.
    var word: String { (try? text()) ?? String(decoding: bytes.prefix(64).array, as: UTF8.self) }

    func integer(in range: ClosedRange<Int64> = 0...Int64.max - 1) throws(ProxyError) -> Int64 {
        guard let number = Int64(word), range.contains(number) else {
            let end = range.upperBound < Int32.max ? "to \(range.upperBound)" : "on"
            throw invalid("a whole number from \(range.lowerBound) \(end)")
        }
        return number
    }

    /// A partition, or the id or the version of a schema.
    func int32() throws(ProxyError) -> Int32 { Int32(try integer(in: 0...Int64(Int32.max))) }

    /// In milliseconds since 1970.
    func time() throws(ProxyError) -> Int64 {
        guard let milliseconds = UTCText.milliseconds(iso8601: word), milliseconds >= 0 else {
            throw invalid("a time since 1970 such as 2026-01-31T12:00:00Z")
        }
        return milliseconds
    }

    func choice<Choice: RawRepresentable<String> & CaseIterable>() throws(ProxyError) -> Choice {
        guard let choice = Choice(rawValue: word.lowercased()) else {
            throw invalid("one of " + Choice.allCases.map(\.rawValue).joined(separator: ", "))
        }
        return choice
    }

    /// The padding is optional, as in Confluent's proxy.
    func base64() throws(ProxyError) -> ByteSlice {
        if token.kind == .string {
            var text = try utf8()
            if text.count % 4 != 0 {
                text = ByteSlice(text.array + "===".utf8.prefix(4 - text.count % 4))
            }
            if let decoded = text.withUnsafeBytes(Base64.standard.decode(bytes:)) {
                return ByteSlice(decoded)
            }
        }
        throw invalid("a string in Base64; other values need another format, such as json")
    }

    /// Without white space between its tokens.
    var compact: ByteSlice { token.hasSpace ? JSONTokens.compact(bytes) : bytes }

    /// Like ``compact``, and with one spelling of each character, so that equal keys are equal bytes.
    var canonical: ByteSlice {
        guard bytes.withUnsafeBytes(JSONEscapes.occur),
            let parsed = try? ExactJSON(
                parsing: bytes.array,
                maxDepth: Self.maxDepth,
                maxValues: 10_000
            )
        else { return compact }
        return ByteSlice(parsed.text)
    }
}
