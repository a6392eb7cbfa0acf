/// A JSON number, exactly: `digits` times ten to the `exponent`.
struct DecimalNumber: Sendable, Comparable, CustomStringConvertible {
    static let zero = DecimalNumber("0")
    static let one = DecimalNumber("1")
    /// The most digits of a divisor, so that ten times a remainder fits 128 bits.
    static let maxDivisorDigits = 37

    let isNegative: Bool
    /// Values from 0 to 9, neither the first nor the last of them 0; empty for zero.
    let digits: [UInt8]
    let exponent: Int

    /// `literal` follows JSON's grammar.
    init(_ literal: String) {
        let mantissa = literal.utf8.prefix { $0 | 0x20 != UInt8(ascii: "e") }
        let all = mantissa.filter(Self.isDigit).map { $0 - 0x30 }.drop { $0 == 0 }
        let zeros = all.reversed().prefix { $0 == 0 }.count
        digits = Array(all.dropLast(zeros))
        isNegative = !all.isEmpty && mantissa.first == UInt8(ascii: "-")
        exponent = all.isEmpty ? 0 : zeros - Self.writtenScale(of: literal)
    }

    /// The decimals of a literal, with trailing zeros, less its exponent.
    static func writtenScale(of literal: String) -> Int {
        let mantissa = literal.utf8.prefix { $0 | 0x20 != UInt8(ascii: "e") }
        let written = literal.utf8.dropFirst(mantissa.count + 1)
        let power = written.filter(isDigit).reduce(0) { min($0 * 10 + Int($1 - 0x30), 1 << 40) }
        let fraction = mantissa.drop { $0 != UInt8(ascii: ".") }.dropFirst().count
        return fraction + (written.first == UInt8(ascii: "-") ? power : -power)
    }

    private static func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) }

    var isInteger: Bool { exponent >= 0 }

    /// The number times ten to the `scale`, if that is an integer in range.
    func scaled(by scale: Int) -> Int128? {
        guard !digits.isEmpty else { return 0 }
        let zeros = exponent + scale
        guard zeros >= 0, digits.count + zeros <= 39 else { return nil }
        return Int128(signedDigits + String(repeating: "0", count: zeros))
    }

    /// `divisor` is positive, and has at most `maxDivisorDigits`.
    func isMultiple(of divisor: DecimalNumber) -> Bool {
        precondition(
            !divisor.isNegative && (1...Self.maxDivisorDigits).contains(divisor.digits.count),
            "the divisor \(divisor) is not positive with at most \(Self.maxDivisorDigits) digits"
        )
        guard !digits.isEmpty else { return true }
        guard exponent >= divisor.exponent else { return false }
        let modulus = divisor.digits.reduce(UInt128(0)) { $0 * 10 + UInt128($1) }
        var rest = digits.reduce(UInt128(0)) { ($0 * 10 + UInt128($1)) % modulus }
        // The modulus has fewer than 128 factors of 2 or 5, so more zeros change nothing.
        for _ in 0..<min(exponent - divisor.exponent, 128) where rest != 0 {
            rest = rest * 10 % modulus
        }
        return rest == 0
    }

    static func < (a: DecimalNumber, b: DecimalNumber) -> Bool {
        guard a.isNegative == b.isNegative else { return a.isNegative }
        let (small, large) = a.isNegative ? (b, a) : (a, b)
        if small.digits.isEmpty || large.digits.isEmpty { return !large.digits.isEmpty }
        let (low, high) = (small.digits.count + small.exponent, large.digits.count + large.exponent)
        return low == high ? small.digits.lexicographicallyPrecedes(large.digits) : low < high
    }

    private var signedDigits: String {
        (isNegative ? "-" : "") + String(decoding: digits.map { $0 + 0x30 }, as: UTF8.self)
    }

    /// The same for equal numbers.
    var description: String {
        let scale = max(0, -exponent)
        guard scale <= 20, let unscaled = scaled(by: scale) else {
            return "\(signedDigits)e\(exponent)"
        }
        let plain = String(unscaled.magnitude)
        let padded = String(repeating: "0", count: max(0, scale + 1 - plain.utf8.count)) + plain
        let fraction = scale > 0 ? ".\(padded.suffix(scale))" : ""
        return (unscaled < 0 ? "-" : "") + padded.dropLast(scale) + fraction
    }
}
