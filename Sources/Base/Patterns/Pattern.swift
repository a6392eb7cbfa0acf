import CRE2

/// A compiled regular expression in RE2's syntax, which is the syntax of Kafka's subscriptions.
///
/// Matching never backtracks: its work is at most the name's length times the program's size.
package final class Pattern: Sendable {
    /// The longest text of a pattern, in bytes.
    package static let maxLength = 4096
    /// The most instructions that a pattern may compile to.
    package static let maxProgramSize = 5000
    /// The most bytes that RE2 may use per pattern, for its program and its caches.
    package static let maxMemory = 1 << 20

    package let text: String
    /// RE2 synchronizes the caches of a compiled expression itself.
    private nonisolated(unsafe) let compiled: OpaquePointer

    /// Without `capturing`, parentheses only group.
    package init(_ text: String, capturing: Bool = false) throws(InvalidPattern) {
        let length = text.utf8.count
        guard length <= Self.maxLength else { throw .tooLong(length: length) }
        let compiled = cre2_compile(text, length, Int64(Self.maxMemory), capturing)
        if let error = Self.error(of: compiled) {
            cre2_free(compiled)
            throw error
        }
        self.text = text
        self.compiled = compiled
    }

    deinit { cre2_free(compiled) }

    /// Whether the pattern matches `name` from its first byte to its last.
    package func matchesWhole(_ name: String) -> Bool {
        cre2_matches_whole(compiled, name, name.utf8.count)
    }

    package var programSize: Int { Int(cre2_program_size(compiled)) }

    package var groupCount: Int { Int(cre2_group_count(compiled)) }

    /// The byte ranges of the first match at or after `offset`, then of each group.
    ///
    /// The range of a group that did not participate in the match is empty.
    package func firstMatch(in name: String, from offset: Int) -> [Range<Int>]? {
        var bounds = [Int](repeating: 0, count: 2 * (groupCount + 1))
        guard cre2_find(compiled, name, name.utf8.count, offset, &bounds) else { return nil }
        return (0...groupCount).map { max(0, bounds[2 * $0])..<max(0, bounds[2 * $0 + 1]) }
    }

    private static func error(of compiled: OpaquePointer) -> InvalidPattern? {
        switch cre2_status_of(compiled) {
        case CRE2_OK:
            return cre2_program_size(compiled) > maxProgramSize ? .tooComplex : nil
        case CRE2_TOO_LARGE:
            return .tooComplex
        default:
            var count = 0
            let start = cre2_error(compiled, &count)
            let bytes = UnsafeRawBufferPointer(start: start, count: count)
            return .syntax(String(decoding: bytes, as: UTF8.self))
        }
    }
}

/// Why a text is refused as a pattern, described for the client that sent it.
package enum InvalidPattern: Error, Equatable, CustomStringConvertible {
    /// RE2's message, which quotes a part of the text.
    case syntax(String)
    case tooLong(length: Int)
    case tooComplex

    package var description: String {
        switch self {
        case .syntax(let message):
            "The pattern is not a regular expression in RE2's syntax: \(message)"
        case .tooLong(let length):
            "The pattern has \(length) bytes, and the limit is \(Pattern.maxLength). "
                + "Shorten it, or subscribe to the topics by name."
        case .tooComplex:
            "The pattern compiles to more than \(Pattern.maxProgramSize) instructions. "
                + "Use fewer counted repetitions and Unicode classes."
        }
    }
}
