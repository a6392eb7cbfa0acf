import Platform

/// Makes untrusted text safe to show on a terminal, and measures its width.
package enum TerminalText {
    /// Controls, line separators and bidirectional controls become `\n`, `\u{1B}` and the like.
    package static func escaped(_ text: String) -> String {
        replacingControls(in: text) { $0.escaped(asASCII: true) }
    }

    /// Escapes bytes in the same way; invalid UTF-8 becomes `\xFF` and the like.
    package static func escaped(_ bytes: some Collection<UInt8>) -> String {
        if let text = String(validating: bytes, as: UTF8.self) { return escaped(text) }
        var (text, rest) = ("", bytes[...])
        while let first = rest.first {
            let length = max(1, (~first).leadingZeroBitCount)
            if let scalar = String(validating: rest.prefix(length), as: UTF8.self) {
                text += scalar
                rest = rest.dropFirst(length)
            } else {
                text += "\\x" + String(first, radix: 16, uppercase: true)
                rest = rest.dropFirst()
            }
        }
        return escaped(text)
    }

    /// The value's text, with the controls that JSON allows in strings escaped too.
    package static func json(_ value: JSONValue) -> String { json(text: value.text) }

    /// Escapes the controls in JSON text whose only white space between tokens is spaces.
    package static func json(text: String) -> String {
        replacingControls(in: text) {
            "\\u" + String(0x10000 + $0.value, radix: 16).dropFirst()
        }
    }

    /// The columns that escaped text takes.
    package static func width(_ text: String) -> Int {
        text.utf8.allSatisfy { $0 < 0x80 } ? text.utf8.count : text.reduce(0) { $0 + width($1) }
    }

    /// The longest prefix of escaped text that fits in `columns`.
    package static func prefix(_ text: String, columns: Int) -> String {
        var used = 0
        return String(
            text.prefix {
                used += width($0)
                return used <= columns
            }
        )
    }

    /// East Asian wide and fullwidth blocks.
    private static let wide: [ClosedRange<UInt32>] = [
        0x1100...0x115F, 0x2E80...0x303E, 0x3041...0xA4CF, 0xA960...0xA97F, 0xAC00...0xD7A3,
        0xF900...0xFAFF, 0xFE10...0xFE19, 0xFE30...0xFE6F, 0xFF01...0xFF60, 0xFFE0...0xFFE6,
        0x20000...0x3FFFD,
    ]

    private static func width(_ character: Character) -> Int {
        let scalars = character.unicodeScalars
        guard let first = scalars.first else { return 0 }
        if first.properties.isEmojiPresentation || wide.contains(where: { $0 ~= first.value })
            || (first.properties.isEmoji && scalars.contains("\u{FE0F}"))
        {
            return 2
        }
        return scalars.count {
            ![.nonspacingMark, .enclosingMark, .format].contains($0.properties.generalCategory)
        }
    }

    private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0..<0x20, 0x7F..<0xA0, 0x061C, 0x200E, 0x200F, 0x2028...0x202E, 0x2066...0x2069: true
        default: false
        }
    }

    private static func replacingControls(
        in text: String,
        with replacement: (Unicode.Scalar) -> String
    ) -> String {
        guard text.unicodeScalars.contains(where: isControl) else { return text }
        return text.unicodeScalars.reduce(into: "") { result, scalar in
            if isControl(scalar) {
                result += replacement(scalar)
            } else {
                result.unicodeScalars.append(scalar)
            }
        }
    }
}
