import Arguments
import Glibc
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
        return iso8601(text).map { max(0, $0) }
    }

    /// A date, optionally with a time; without a zone it is in UTC.
    private static func iso8601(_ text: String) -> Int64? {
        var rest = Array(text.utf8)[...]
        func number(_ digits: Int, after separators: String = "") -> Int32? {
            let skipped = separators.isEmpty ? 0 : 1
            let field = rest.dropFirst(skipped).prefix(digits)
            guard field.count == digits, field.allSatisfy({ (0x30...0x39).contains($0) }),
                skipped == 0 || separators.utf8.contains(rest[rest.startIndex])
            else { return nil }
            rest = rest.dropFirst(skipped + digits)
            return field.reduce(0) { $0 * 10 + Int32($1 - 0x30) }
        }
        guard let year = number(4), let month = number(2, after: "-"),
            let day = number(2, after: "-")
        else { return nil }
        var parts = tm()
        (parts.tm_year, parts.tm_mon, parts.tm_mday) = (year - 1900, month - 1, day)
        var adjustment: Int32 = 0
        if let hour = number(2, after: "T ") {
            guard let minute = number(2, after: ":") else { return nil }
            (parts.tm_hour, parts.tm_min, parts.tm_sec) = (hour, minute, number(2, after: ":") ?? 0)
            if let tenths = number(1, after: ".") {
                adjustment = tenths * 100 + (number(1) ?? 0) * 10 + (number(1) ?? 0)
                while number(1) != nil {}
            }
            let sign: Int32 = rest.first == UInt8(ascii: "-") ? -1 : 1
            if let hours = number(2, after: "+-") {
                let minutes = number(2, after: ":") ?? number(2) ?? 0
                guard hours < 24, minutes < 60 else { return nil }
                adjustment -= sign * (hours * 60 + minutes) * 60_000
            } else if rest.first == UInt8(ascii: "Z") {
                rest = rest.dropFirst()
            }
        }
        // timegm carries a field that is out of range into the next, as in February 30.
        let given = [parts.tm_mon, parts.tm_mday, parts.tm_hour, parts.tm_min]
        let seconds = timegm(&parts)
        guard rest.isEmpty, given == [parts.tm_mon, parts.tm_mday, parts.tm_hour, parts.tm_min]
        else { return nil }
        return Int64(seconds) * 1_000 + Int64(adjustment)
    }
}
