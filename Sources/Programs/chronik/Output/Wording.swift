import Arguments
import KafkaProtocol
import Platform

/// The first few of a list.
func abridged(_ items: [some CustomStringConvertible], separator: String = ", ") -> String {
    let shown = items.prefix(5).map(\.description).joined(separator: separator)
    return items.count > 5 ? "\(shown) and \(items.count - 5) more" : shown
}

/// All of a list, as in `a, b and c`.
func andList(_ items: [some CustomStringConvertible]) -> String {
    let words = items.map(\.description)
    guard let last = words.last, words.count > 1 else { return words.joined() }
    return words.dropLast().joined(separator: ", ") + " and " + last
}

/// Names after their noun, as in `topic a` or `topics a and b`.
func named(_ noun: String, _ names: [some CustomStringConvertible]) -> String {
    "\(noun)\(names.count == 1 ? "" : "s") \(andList(names))"
}

/// A sentence as an item of the list below another line.
func listItem(_ sentence: String) -> String {
    "  - " + sentence + (sentence.hasSuffix(".") ? "" : ".")
}

extension [String] {
    /// The escaped text, with a newline after each line.
    var escapedLines: String { map { TerminalText.escaped($0) + "\n" }.joined() }
}

extension Cell {
    static func nodes(_ ids: [Int32]) -> Cell { .list(ids.map { .integer($0) }) }
    static func nodes(_ ids: [NodeID]) -> Cell { nodes(ids.map(\.rawValue)) }
}
