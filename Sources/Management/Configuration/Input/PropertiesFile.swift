import Platform

/// Reads the syntax of `java.util.Properties`, which Kafka's `server.properties` has.
///
/// A key ends at `=`, `:` or white space. `#` and `!` begin a comment at the start of a line only.
/// A backslash escapes the next character, and at the end of a line joins it with the next.
enum PropertiesFile {
    private static let backslash = UInt8(ascii: "\\")

    static func entries(
        of text: String,
        path: String
    ) throws(ConfigurationError) -> [ConfigurationFile.Entry] {
        var entries: [ConfigurationFile.Entry] = []
        for (number, line) in logicalLines(text) {
            guard entries.count < ConfigurationFile.maxEntries else {
                throw ConfigurationFile.tooManyEntries(path)
            }
            let (escapedKey, escapedValue) = split(line)
            guard let key = unescaped(escapedKey), let value = unescaped(escapedValue) else {
                throw ConfigurationError(
                    "\(path):\(number): \\u must be followed by four hexadecimal digits; write a "
                        + "backslash as \\\\"
                )
            }
            guard key.utf8.count <= ConfigurationFile.maxKeyBytes else {
                throw ConfigurationFile.keyTooLong(path, line: number)
            }
            // A TOML table or a NUL would make the following keys unknown, which is only a warning
            // here.
            guard !key.hasPrefix("["), !key.utf8.contains(0) else {
                throw ConfigurationError(
                    "\(path):\(number): not a properties file; expected KEY=VALUE lines in UTF-8, "
                        + "or TOML in a file whose name ends in .toml"
                )
            }
            // Word processors and web pages leave Unicode spaces that Java does not trim.
            let name = key.trimmed
            if name.isEmpty && value.trimmed.isEmpty { continue }
            entries.append(.init(key: name, value: value, line: number))
        }
        return entries
    }

    private static func isSpace(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") || byte == 0x0c
    }

    /// The lines without comments and blank ones; continued lines are joined under the first one's
    /// number.
    private static func logicalLines(_ text: String) -> [(number: Int, bytes: [UInt8])] {
        var lines: [(number: Int, bytes: [UInt8])] = []
        var isContinued = false
        let physical = text.split(omittingEmptySubsequences: false) {
            $0 == "\n" || $0 == "\r" || $0 == "\r\n"
        }
        for (index, line) in physical.enumerated() {
            let bytes = Array(line.utf8.drop(while: isSpace))
            if !isContinued {
                guard let first = bytes.first, !"#!".utf8.contains(first) else { continue }
                lines.append((index + 1, []))
            }
            isContinued = bytes.reversed().prefix { $0 == backslash }.count % 2 == 1
            lines[lines.count - 1].bytes += bytes.dropLast(isContinued ? 1 : 0)
        }
        return lines
    }

    private static func split(_ line: [UInt8]) -> (key: ArraySlice<UInt8>, value: ArraySlice<UInt8>)
    {
        let separators = "=:".utf8
        var end = 0
        while end < line.count, !separators.contains(line[end]), !isSpace(line[end]) {
            end = min(line.count, end + (line[end] == backslash ? 2 : 1))
        }
        var value = line[end...].drop(while: isSpace)
        if let first = value.first, separators.contains(first) {
            value = value.dropFirst().drop(while: isSpace)
        }
        return (line[..<end], value)
    }

    /// `nil` for a malformed `\u`.
    private static func unescaped(_ bytes: ArraySlice<UInt8>) -> String? {
        // Works in UTF-16, since a character beyond the BMP is written as two escapes.
        var rest = Array(String(decoding: bytes, as: UTF8.self).utf16)[...]
        var units: [UInt16] = []
        while let unit = rest.popFirst() {
            guard unit == UInt16(backslash), let escaped = rest.popFirst() else {
                units.append(unit)
                continue
            }
            switch UInt8(exactly: escaped) {
            case UInt8(ascii: "t"): units.append(0x09)
            case UInt8(ascii: "n"): units.append(0x0a)
            case UInt8(ascii: "f"): units.append(0x0c)
            case UInt8(ascii: "r"): units.append(0x0d)
            case UInt8(ascii: "u"):
                let digits = String(decoding: rest.prefix(4), as: UTF16.self)
                guard digits.utf8.count == 4, digits.allSatisfy(\.isHexDigit),
                    let value = UInt16(digits, radix: 16)
                else { return nil }
                units.append(value)
                rest = rest.dropFirst(4)
            default: units.append(escaped)
            }
        }
        return String(decoding: units, as: UTF16.self)
    }
}
