/// A decimal number as Avro writes it: a big-endian integer in two's complement, and a scale.
struct AvroDecimal {
    /// Conversion takes quadratic time, and a JSON number must stay below 1.8e308.
    static let maxDigits = 300
    /// A longer number is printed as its bytes.
    static let maxPrintedBytes = 16

    private let isNegative: Bool
    /// Values from 0 to 9, the first of them not 0; empty for zero.
    private let digits: [UInt8]
    let scale: Int

    var precision: Int { digits.count }

    private init?(isNegative: Bool, digits: [UInt8], scale: Int) {
        guard scale <= Self.maxDigits, digits.count - min(scale, 0) <= Self.maxDigits else {
            return nil
        }
        (self.isNegative, self.digits, self.scale) = (isNegative, digits, scale)
    }

    /// `nil` if the JSON number would have to be rounded, or is too long.
    ///
    /// Without `scale` it keeps the one that it is written with.
    init?(literal: String, scale: Int?) {
        let number = DecimalNumber(literal)
        let scale = scale ?? DecimalNumber.writtenScale(of: literal)
        let zeros = number.digits.isEmpty ? 0 : number.exponent + scale
        guard (0...Self.maxDigits).contains(zeros) else { return nil }
        let digits = number.digits + repeatElement(0, count: zeros)
        self.init(isNegative: number.isNegative, digits: digits, scale: scale)
    }

    /// `nil` without bytes, or if the number is too long.
    init?(bytes: some Collection<UInt8>, scale: Int, maxBytes: Int = maxPrintedBytes) {
        guard let first = bytes.first else { return nil }
        let isNegative = first >= 0x80
        let sign: UInt8 = isNegative ? 0xff : 0
        let significant = bytes.drop { $0 == sign }
        let hasSign = significant.first.map { ($0 >= 0x80) == isNegative } == true
        guard significant.count + (hasSign ? 0 : 1) <= maxBytes else { return nil }
        let magnitude = isNegative ? Self.negated([sign] + Array(significant)) : Array(significant)
        let digits = Self.convert(magnitude, from: 256, to: 10)
        self.init(isNegative: isNegative, digits: digits, scale: scale)
    }

    /// The shortest two's complement encoding of the number.
    var bytes: [UInt8] {
        let magnitude = [0] + Self.convert(digits, from: 10, to: 256)
        let all = isNegative ? Self.negated(magnitude) : magnitude
        let repeatsSign = all.count > 1 && (all[1] >= 0x80) == isNegative
        return repeatsSign ? Array(all.dropFirst()) : all
    }

    /// A JSON number with exactly this scale.
    var text: String {
        let zeros = max(0, scale + 1 - digits.count)
        var text = (repeatElement(0, count: zeros) + digits).map { $0 + 0x30 }
        if scale > 0 { text.insert(UInt8(ascii: "."), at: text.count - scale) }
        return (isNegative ? "-" : "") + String(decoding: text, as: UTF8.self)
    }

    /// The most significant digit comes first, and is not 0 in the result.
    private static func convert(_ digits: [UInt8], from old: UInt32, to new: UInt32) -> [UInt8] {
        var result: [UInt8] = []
        for digit in digits {
            var carry = UInt32(digit)
            for index in result.indices {
                carry += UInt32(result[index]) * old
                result[index] = UInt8(carry % new)
                carry /= new
            }
            while carry > 0 {
                result.append(UInt8(carry % new))
                carry /= new
            }
        }
        result.reverse()
        return result
    }

    private static func negated(_ bytes: [UInt8]) -> [UInt8] {
        var (result, carries) = (bytes, true)
        for index in bytes.indices.reversed() {
            (result[index], carries) = (~bytes[index]).addingReportingOverflow(carries ? 1 : 0)
        }
        return result
    }
}
