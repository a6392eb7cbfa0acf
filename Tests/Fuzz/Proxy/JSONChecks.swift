import Bytes
import FuzzDriver
import JSONParsing
import RecordText

@testable import HTTPProxy

/// Compares the strict `JSONTokens` with `ExactJSON`, which shares no code with it.
enum JSONChecks {
    private static let depth = RequestJSON.maxDepth

    static func check(_ bytes: [UInt8]) {
        let (strict, exact) = (tokens(of: bytes), parse(bytes))
        let shallow = tokens(of: bytes, listedDepth: 1)
        require(
            shallow?.first?.range == strict?.first?.range,
            "the listed depth changes the verdict"
        )
        guard let strict else { return require(exact == nil, "valid JSON is refused") }
        require(tokens(of: bytes, isStrict: false)?.count == strict.count, "strict takes more")
        let document = ByteSlice(bytes)[strict[0].range]
        let compact = JSONTokens.compact(document)
        require(JSONTokens.compact(compact) == compact, "white space remains")
        require(
            tokens(of: compact.array)?.map(\.next) == strict.map(\.next),
            "compact is another tree"
        )
        guard let exact else {
            return require(isBeyondExactJSON(document.array), "invalid JSON is taken")
        }
        require(parse(compact.array)?.text == exact.text, "compact changes a value")
        guard let body = try? RequestJSON(parsing: bytes) else { finding("a body is refused") }
        require(parse(body.canonical.array)?.text == exact.text, "canonical changes a value")
        guard let text = exact.stringValue else { return }
        require((try? body.utf8().array) == Array(text.utf8), "a string has other characters")
    }

    private static func tokens(
        of bytes: [UInt8],
        listedDepth: Int = .max,
        isStrict: Bool = true
    ) -> [JSONTokens.Token]? {
        var tokens = JSONTokens(
            .init(maxDepth: depth, listedDepth: listedDepth, isStrict: isStrict)
        )
        return (try? bytes.withUnsafeBytes { try tokens.read($0) }).map { tokens.all }
    }

    private static func parse(_ bytes: [UInt8]) -> ExactJSON? {
        try? ExactJSON(parsing: bytes, maxDepth: depth)
    }

    /// Whether `ExactJSON` refuses only what RFC 8259 leaves to the parser.
    private static func isBeyondExactJSON(_ document: [UInt8]) -> Bool {
        // An escape of half a surrogate pair becomes one of a letter.
        var bytes = document
        for at in bytes.indices.dropFirst(2)
        where bytes[(at - 2)..<at].elementsEqual("\\u".utf8) && "dD".utf8.contains(bytes[at]) {
            bytes[at] = UInt8(ascii: "1")
        }
        do { _ = try ExactJSON(parsing: bytes, maxDepth: depth) } catch {
            let reasons = ["a repeated key", "a zero byte in a key", "too large a number"]
            return reasons.contains { error.reason.hasPrefix($0) }
        }
        return true
    }
}
