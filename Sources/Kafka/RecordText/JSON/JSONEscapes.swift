import Glibc

/// Replaces JSON's escapes by their characters, in bytes that need not be UTF-8 or JSON.
package enum JSONEscapes {
    /// Only those beyond ASCII, such as `\u00fc`, so that JSON stays JSON. The console shows this.
    case letters
    case all

    private static let backslash = UInt8(ascii: "\\")

    package static func occur(in bytes: UnsafeRawBufferPointer) -> Bool {
        bytes.baseAddress.map { memchr($0, Int32(backslash), bytes.count) != nil } ?? false
    }

    /// Whether a text passes as it is or, if it begins like JSON, without its escapes.
    static func anySpelling(
        of bytes: UnsafeRawBufferPointer,
        passes test: (UnsafeRawBufferPointer) -> Bool
    ) -> Bool {
        test(bytes)
            || JSONTokens.mayBegin(bytes) && occur(in: bytes)
                && (letters.replacing(in: bytes, test) || all.replacing(in: bytes, test))
    }

    /// An invalid escape, such as half a surrogate pair, stays as it is.
    package func replacing<Result>(
        in bytes: UnsafeRawBufferPointer,
        _ body: (UnsafeRawBufferPointer) -> Result
    ) -> Result {
        guard Self.occur(in: bytes) else { return body(bytes) }
        // No character is longer than its escape.
        return withUnsafeTemporaryAllocation(byteCount: bytes.count, alignment: 1) { output in
            var (at, count) = (0, 0)
            func put(_ byte: UInt8) {
                output[count] = byte
                count += 1
            }
            while at < bytes.count {
                guard bytes[at] == Self.backslash, let (scalar, end) = Self.escape(in: bytes, at)
                else {
                    put(bytes[at])
                    at += 1
                    continue
                }
                let isReplaced = self == .all || !scalar.isASCII
                if isReplaced {
                    UTF8.encode(scalar, into: put)
                } else {
                    bytes[at..<end].forEach(put)
                }
                at = end
            }
            return body(UnsafeRawBufferPointer(rebasing: output[..<count]))
        }
    }

    private static func escape(
        in bytes: UnsafeRawBufferPointer,
        _ at: Int
    ) -> (Unicode.Scalar, end: Int)? {
        guard at + 1 < bytes.count else { return nil }
        switch Unicode.Scalar(bytes[at + 1]) {
        case "\"", "\\", "/": return (Unicode.Scalar(bytes[at + 1]), at + 2)
        case "b": return ("\u{8}", at + 2)
        case "f": return ("\u{c}", at + 2)
        case "n": return ("\n", at + 2)
        case "r": return ("\r", at + 2)
        case "t": return ("\t", at + 2)
        default: break
        }
        guard let first = unit(in: bytes, at) else { return nil }
        if let scalar = Unicode.Scalar(first) { return (scalar, at + 6) }
        guard first < 0xdc00, let second = unit(in: bytes, at + 6), second >> 10 == 0x37
        else { return nil }
        return Unicode.Scalar(0x10000 + (first & 0x3ff) << 10 + second & 0x3ff).map {
            ($0, at + 12)
        }
    }

    /// The number of a `\uXXXX`.
    private static func unit(in bytes: UnsafeRawBufferPointer, _ at: Int) -> UInt32? {
        guard at + 6 <= bytes.count, bytes[at] == backslash, bytes[at + 1] == UInt8(ascii: "u"),
            bytes[at + 2] > UInt8(ascii: "-")  // The initializer would take a sign.
        else { return nil }
        return UInt32(String(decoding: bytes[at + 2..<at + 6], as: UTF8.self), radix: 16)
    }
}
