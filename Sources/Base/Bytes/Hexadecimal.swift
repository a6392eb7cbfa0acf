extension [UInt8] {
    /// `nil` unless the text is pairs of hexadecimal digits.
    package init?(hexadecimal text: some Collection<UInt8>) {
        let digits = text.compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
        guard digits.count == text.count, digits.count.isMultiple(of: 2) else { return nil }
        self = stride(from: 0, to: digits.count, by: 2).map { (index: Int) in
            let (high, low) = (digits[index], digits[index + 1])
            return UInt8(high << 4 | low)
        }
    }

    /// The bytes as lower-case hexadecimal digits.
    package var hexadecimal: String {
        let digit = { (value: UInt8) in value + (value < 10 ? 0x30 : 0x57) }
        return String(decoding: flatMap { [digit($0 >> 4), digit($0 & 15)] }, as: UTF8.self)
    }
}
