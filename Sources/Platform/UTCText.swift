import Glibc

/// Times since 1970 as text in UTC.
package enum UTCText {
    /// As in `2015-08-30T12:36:00Z`, or `2015-08-30T12:36:00.250Z` with a fraction.
    package static func iso8601(milliseconds: Int64, withFraction: Bool = false) -> String {
        var (seconds, parts) = (time_t(milliseconds / 1_000), tm())
        // It cannot fail: the year of any Int64 of milliseconds fits.
        gmtime_r(&seconds, &parts)
        let fields = [parts.tm_mon + 1, parts.tm_mday, parts.tm_hour, parts.tm_min, parts.tm_sec]
            .map { $0 < 10 ? "0\($0)" : "\($0)" }
        let date = "\(parts.tm_year + 1900)-\(fields[0])-\(fields[1])"
        let fraction =
            withFraction ? "." + String(1_000 + abs(milliseconds % 1_000)).dropFirst() : ""
        return "\(date)T\(fields[2...].joined(separator: ":"))\(fraction)Z"
    }
}
