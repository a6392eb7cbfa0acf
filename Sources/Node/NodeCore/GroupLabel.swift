import KafkaWire

/// A group id as the value of a label, which must be UTF-8 and differ between groups.
///
/// An id that is UTF-8 stays as it is, unless it has a control character other than a newline or has
/// U+FFFD. In any other, each byte outside printable ASCII becomes U+FFFD and two hex digits.
package enum GroupLabel {
    private static let mark: Unicode.Scalar = "\u{fffd}"

    package static func text(of id: String) -> String {
        // Bytes that are not UTF-8 read as the mark.
        let text = id.wireText
        let needsEscapes = text.unicodeScalars.contains {
            $0 == mark || ($0.value < 0x20 && $0 != "\n") || (0x7f..<0xa0).contains($0.value)
        }
        guard needsEscapes else { return text }
        return id.wireBytes.map { byte in
            (0x20..<0x7f).contains(byte)
                ? String(Unicode.Scalar(byte))
                : String(mark) + (byte < 16 ? "0" : "") + String(byte, radix: 16)
        }.joined()
    }

    package static func id(of text: String) -> String {
        let parts = text.unicodeScalars.split(separator: mark, omittingEmptySubsequences: false)
        var bytes = Array(Substring(parts[0]).utf8)
        for part in parts.dropFirst() {
            if let byte = UInt8(Substring(part.prefix(2)), radix: 16) { bytes.append(byte) }
            bytes += Substring(part.dropFirst(2)).utf8
        }
        return String(wireBytes: bytes)
    }
}
