/// What a JSON number loses as a `float` or a `double`.
enum Rounding {
    case exact
    /// A fraction became the nearest value, as 0.1 must.
    case fraction
    /// Whole units are lost, or the number became zero.
    case unacceptable

    /// `value` is finite, and the nearest to `digits`.
    init(of digits: String, to value: some BinaryFloatingPoint & CustomStringConvertible) {
        let wide = Double(value)
        if digits == wide.description {
            self = .exact
            return
        }
        let number = DecimalNumber(digits)
        if number == DecimalNumber(wide.description)
            || Int128(exactly: wide).map({ $0 == number.scaled(by: 0) }) == true
        {
            self = .exact
            return
        }
        // An exponent marks a number as approximate, and so does a point in its shortest form.
        let isApproximate =
            digits.utf8.contains { $0 | 0x20 == UInt8(ascii: "e") }
            || digits.utf8.contains(UInt8(ascii: ".")) && number == DecimalNumber(value.description)
        self = value.isZero || value.ulp > 1 && !isApproximate ? .unacceptable : .fraction
    }
}
