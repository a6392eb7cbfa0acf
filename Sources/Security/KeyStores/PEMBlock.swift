import Bytes
import Security

/// The content between a BEGIN and an END line (RFC 7468).
package struct PEMBlock {
    private static let dash = UInt8(ascii: "-")

    let label: String
    private let body: [UInt8]

    package init(_ label: String, der: [UInt8]) {
        self.label = label
        body = Array(Base64.standard.encode(der).utf8)
    }

    private init(_ label: String, body: [UInt8]) {
        self.label = label
        self.body = body
    }

    /// Line breaks may be missing, as in a properties file, or be `\n`, as in a variable.
    static func all(in text: [UInt8]) throws(StoreError) -> [PEMBlock] {
        // OpenSSL's rule: at most a byte order mark before it, and only white space after its dashes.
        func isOwnLine(_ begin: Range<Int>) -> Bool {
            var before = text[..<begin.lowerBound]
            if before.suffix(3).elementsEqual("\u{feff}".utf8) { before = before.dropLast(3) }
            let after = text[begin.upperBound...].prefix { $0 != 0x0a }.drop { $0 != dash }
            return (before.isEmpty || before.last == 0x0a) && after.starts(with: "-----".utf8)
                && after.dropFirst(5).allSatisfy { $0 <= 0x20 }
        }

        var blocks: [PEMBlock] = []
        var rest = text[...]
        let isMultiline = text.drop { $0 <= 0x20 }.drop { $0 != 0x0a }.contains { $0 > 0x20 }
        while let begin = find("-----BEGIN ", in: rest) {
            let line = rest[..<begin.lowerBound].reversed().prefix { $0 != 0x0a }
            rest = rest[begin.upperBound...]
            // A certificate that is commented out must not be trusted.
            let isComment =
                line.contains { "#;".utf8.contains($0) }
                || line.reversed().drop { $0 <= 0x20 }.starts(with: "//".utf8)
            if isMultiline ? !isOwnLine(begin) : isComment {
                rest = rest.drop { $0 != 0x0a }
                continue
            }
            let name = rest.prefix(64).prefix { $0 != dash }
            let label = String(decoding: name, as: UTF8.self)
            rest = rest.dropFirst(name.count).drop { $0 == dash }
            guard let end = find("-----END \(label)-----", in: rest) else { throw .malformed }
            guard blocks.count < KeyStore.maxEntries else { throw .tooManyEntries }
            blocks.append(PEMBlock(label, body: Array(rest[..<end.lowerBound])))
            rest = rest[end.upperBound...]
        }
        return blocks
    }

    private static func find(_ mark: String, in text: ArraySlice<UInt8>) -> Range<Int>? {
        text.indices.first { text[$0] == dash && text[$0...].starts(with: mark.utf8) }
            .map { $0..<$0 + mark.utf8.count }
    }

    private var digits: [UInt8] {
        let backslash = UInt8(ascii: "\\")
        var (digits, previous): ([UInt8], UInt8) = ([], 0)
        for byte in body {
            if byte > 0x20, byte != backslash, previous != backslash { digits.append(byte) }
            previous = byte
        }
        return digits
    }

    var der: [UInt8]? { Base64.standard.decode(digits) }

    /// OpenSSL's traditional encryption puts header lines before the digits.
    var hasHeaders: Bool {
        body.drop { $0 <= 0x20 }.starts(with: "Proc-Type:".utf8)
            && Self.find("-----", in: body[...]) == nil
    }

    /// The block in the form that OpenSSL reads.
    package var text: [UInt8] {
        var text = Array("-----BEGIN \(label)-----".utf8)
        if hasHeaders {
            text += body
        } else {
            for (index, digit) in digits.enumerated() {
                if index % 64 == 0 { text.append(0x0a) }
                text.append(digit)
            }
            text.append(0x0a)
        }
        return text + "-----END \(label)-----\n".utf8
    }
}
