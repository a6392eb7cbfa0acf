import Bytes

/// Finds the ends of JSON's strings, which hold most bytes of a document.
enum JSONString {
    /// The index after the string whose quote is at `start`; `nil` if it is invalid or has no end.
    static func end(in bytes: UnsafeRawBufferPointer, from start: Int, isStrict: Bool) -> Int? {
        var at = start + 1
        while true {
            at = nextSpecial(in: bytes, from: at)
            guard at < bytes.count else { return nil }
            switch bytes[at] {
            case UInt8(ascii: "\""): return at + 1
            case UInt8(ascii: "\\") where !isStrict: at += 2
            case _ where !isStrict: at += 1
            case UInt8(ascii: "\\"):
                guard let length = escapeLength(in: bytes, at: at) else { return nil }
                at += length
            case 0x80...:
                var (parser, rest) = (Unicode.UTF8.ForwardParser(), bytes[at...].makeIterator())
                guard case .valid(let units) = parser.parseScalar(from: &rest) else { return nil }
                at += units.count
            default: return nil
            }
        }
    }

    /// The next quote, backslash, control character or byte beyond ASCII; eight bytes at a time.
    private static func nextSpecial(in bytes: UnsafeRawBufferPointer, from start: Int) -> Int {
        let ones: UInt64 = 0x0101_0101_0101_0101
        var at = start
        while at + 8 <= bytes.count {
            let word = bytes.loadUnaligned(fromByteOffset: at, as: UInt64.self).littleEndian
            // A byte's top bit is set if it is zero before a subtraction; a borrow changes only later ones.
            let (quotes, backslashes) = (word ^ (ones &* 0x22), word ^ (ones &* 0x5c))
            let found =
                ((quotes &- ones) | (backslashes &- ones) | (word &- ones &* 0x20) | word)
                & (ones &* 0x80)
            if found != 0 { return at + found.trailingZeroBitCount / 8 }
            at += 8
        }
        while at < bytes.count, (0x20..<0x80).contains(bytes[at]), bytes[at] != 0x22,
            bytes[at] != 0x5c
        { at += 1 }
        return at
    }

    private static func escapeLength(in bytes: UnsafeRawBufferPointer, at: Int) -> Int? {
        guard at + 1 < bytes.count else { return nil }
        if "\"\\/bfnrt".utf8.contains(bytes[at + 1]) { return 2 }
        guard bytes[at + 1] == UInt8(ascii: "u"), at + 6 <= bytes.count else { return nil }
        return bytes[at + 2..<at + 6].allSatisfy { $0 &- 0x30 < 10 || ($0 | 0x20) &- 0x61 < 6 }
            ? 6 : nil
    }
}

extension JSONTokens {
    /// A valid document without the white space between its tokens; no copy if it has none.
    package static func compact(_ json: ByteSlice) -> ByteSlice {
        json.withUnsafeBytes { bytes in
            var (output, copied, at) = ([UInt8](), 0, 0)
            while at < bytes.count {
                if bytes[at] == UInt8(ascii: "\"") {
                    at = JSONString.end(in: bytes, from: at, isStrict: false) ?? bytes.count
                    continue
                }
                at += 1
                guard bytes[at - 1] <= 0x20 else { continue }
                if copied == 0 { output.reserveCapacity(bytes.count) }
                output += UnsafeRawBufferPointer(rebasing: bytes[copied..<at - 1])
                copied = at
            }
            return copied == 0 ? json : ByteSlice(output + bytes[copied...])
        }
    }
}
