/// Why a line is not a valid event.
package struct MalformedHistory: Error, CustomStringConvertible {
    package let line: Int
    package let reason: String

    package var description: String { "line \(line): \(reason)" }
}
