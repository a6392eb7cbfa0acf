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
    package func decode(_ text: [UInt8]) -> [UInt8]? {
        guard !isPadded || text.count % 4 == 0 else { return nil }
        let padding = isPadded ? text.suffix(2).count(where: { $0 == UInt8(ascii: "=") }) : 0
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.count * 3 / 4)
        var (bits, bitCount) = (0, 0)
        for digit in text.dropLast(padding) {
            let value = Int(values[Int(digit)])
            guard value < 64 else { return nil }
            bits = bits << 6 | value
            bitCount += 6
            guard bitCount >= 8 else { continue }
            bitCount -= 8
            bytes.append(UInt8(bits >> bitCount))
            bits &= (1 << bitCount) - 1
        }
        return bitCount < 6 && bits == 0 ? bytes : nil
    }
}
