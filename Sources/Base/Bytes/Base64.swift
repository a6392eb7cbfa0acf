/// Base64 (RFC 4648).
package struct Base64: Sendable {
    /// Section 4, with padding.
    package static let standard = Base64(lastDigits: "+/", isPadded: true)
    /// Section 5, without padding, as in JOSE and in Kafka's ids.
    package static let url = Base64(lastDigits: "-_", isPadded: false)

    private let digits: [UInt8]
    /// The value of each byte, or 255 if it is not a digit.
    private let values: [UInt8]
    private let isPadded: Bool

    private init(lastDigits: String, isPadded: Bool) {
        let common = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
        digits = Array((common + lastDigits).utf8)
        var values = [UInt8](repeating: 255, count: 256)
        for (value, digit) in digits.enumerated() { values[Int(digit)] = UInt8(value) }
        self.values = values
        self.isPadded = isPadded
    }

    package func encode(_ bytes: [UInt8]) -> String {
        String(unsafeUninitializedCapacity: (bytes.count + 2) / 3 * 4) { text in
            var (bits, bitCount, length) = (0, 0, 0)
            func append(_ byte: UInt8) {
                text[length] = byte
                length += 1
            }
            for byte in bytes {
                bits = (bits & 63) << 8 | Int(byte)
                bitCount += 8
                while bitCount >= 6 {
                    bitCount -= 6
                    append(digits[(bits >> bitCount) & 63])
                }
            }
            if bitCount > 0 { append(digits[(bits << (6 - bitCount)) & 63]) }
            while isPadded, length % 4 != 0 { append(UInt8(ascii: "=")) }
            return length
        }
    }

    /// Decodes `text`, or returns `nil` unless it is exactly what ``encode(_:)`` would produce.
    package func decode(_ text: [UInt8]) -> [UInt8]? { text.withUnsafeBytes { decode(bytes: $0) } }

    package func decode(bytes text: UnsafeRawBufferPointer) -> [UInt8]? {
        guard !isPadded || text.count % 4 == 0 else { return nil }
        let padding = isPadded ? text.suffix(2).count(where: { $0 == UInt8(ascii: "=") }) : 0
        let (groups, rest) = (text.count - padding).quotientAndRemainder(dividingBy: 4)
        guard rest != 1 else { return nil }
        // Above 63 once a byte is no digit, or the last digit has bits beyond the last byte.
        var flaws: UInt32 = 0
        let bytes = values.withUnsafeBufferPointer { values in
            [UInt8](unsafeUninitializedCapacity: groups * 3 + 2) { bytes, count in
                func digit(_ index: Int) -> UInt32 {
                    let value = UInt32(values[Int(text[index])])
                    flaws |= value
                    return value
                }
                for group in 0..<groups {
                    let (from, to) = (group &* 4, group &* 3)
                    let first = digit(from) << 18 | digit(from &+ 1) << 12
                    let bits = first | digit(from &+ 2) << 6 | digit(from &+ 3)
                    bytes[to] = UInt8(truncatingIfNeeded: bits >> 16)
                    bytes[to &+ 1] = UInt8(truncatingIfNeeded: bits >> 8)
                    bytes[to &+ 2] = UInt8(truncatingIfNeeded: bits)
                }
                var bits: UInt32 = 0
                for index in 0..<rest { bits |= digit(groups * 4 + index) << (18 - 6 * index) }
                bytes[groups * 3] = UInt8(truncatingIfNeeded: bits >> 16)
                bytes[groups * 3 + 1] = UInt8(truncatingIfNeeded: bits >> 8)
                if bits & (rest == 2 ? 0xffff : 0xff) != 0 { flaws = 255 }
                count = groups * 3 + max(0, rest - 1)
            }
        }
        return flaws < 64 ? bytes : nil
    }
}
