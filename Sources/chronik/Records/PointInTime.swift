import Arguments
import Platform

/// A moment as operators write it: `2025-03-01T12:00:00Z`, milliseconds since 1970, or `1h` ago.
enum PointInTime {
    /// Checks the form; ``milliseconds(_:now:)`` gives the value.
    static let kind = ValueKind<String>(
        "TIME",
        expected:
            "a time such as 2025-03-01T12:00:00Z, milliseconds since 1970, or 1h for an hour ago"
    ) { milliseconds($0, now: 0) == nil ? nil : $0 }

    /// Milliseconds since 1970, at least 0.
    static func milliseconds(_ text: String, now: Int64) -> Int64? {
        if let number = Int64(text) { return number >= 0 ? number : nil }
        if let ago = TimeUnit.milliseconds.milliseconds(in: text), ago >= 0 {
            return max(0, now - Int64(ago))
        }
        return UTCText.milliseconds(iso8601: text).map { max(0, $0) }
    }
}
