import Glibc
import Platform

/// The forms of ISO 8601 that AWS uses.
enum Timestamp {
    /// As in `20150830T123600Z`.
    static func basic(milliseconds: Int64) -> String {
        UTCText.iso8601(milliseconds: milliseconds).filter { $0 != "-" && $0 != ":" }
    }

    /// Milliseconds since 1970 of `2015-08-30T12:36:00Z`, also with a fraction or an offset.
    static func parse(_ text: String) -> Int64? {
        guard let fields = numbers(in: text.prefix(19), shaped: "0000-00-00T00:00:00"),
            (1...12).contains(fields[1]), (1...31).contains(fields[2])
        else { return nil }
        var zone = text.dropFirst(19)
        if zone.first == "." { zone = zone.dropFirst().drop(while: \.isNumber) }
        var offset: Int32 = 0
        if !["", "Z", "UTC"].contains(zone) {
            guard zone.first == "+" || zone.first == "-",
                let shift = numbers(in: zone.dropFirst(), shaped: "00:00")
            else { return nil }
            offset = (zone.first == "-" ? -60 : 60) * (shift[0] * 60 + shift[1])
        }
        var parts = tm()
        (parts.tm_year, parts.tm_mon, parts.tm_mday) = (fields[0] - 1900, fields[1] - 1, fields[2])
        (parts.tm_hour, parts.tm_min, parts.tm_sec) = (fields[3], fields[4], fields[5])
        return (Int64(timegm(&parts)) - Int64(offset)) * 1000
    }

    /// The numbers of a text that has digits exactly where `shape` has zeros.
    private static func numbers(in text: Substring, shaped shape: String) -> [Int32]? {
        let isDigit = { (byte: UInt8) in (0x30...0x39).contains(byte) }
        guard text.utf8.elementsEqual(shape.utf8, by: { $1 == 0x30 ? isDigit($0) : $0 == $1 })
        else { return nil }
        return text.split { !$0.isNumber }.compactMap { Int32($0) }
    }
}
