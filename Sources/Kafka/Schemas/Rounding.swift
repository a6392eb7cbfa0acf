/// The precision that a JSON number loses as a `float` or a `double`.
enum Rounding {
    case exact
    /// A fraction became the nearest value, as 0.1 must.
    case fraction

    /// `value` is finite, and the nearest to `digits`.
    ///
    /// Throws if whole units are lost, or the number became zero.
    init(
        of digits: String,
        to value: some BinaryFloatingPoint & CustomStringConvertible
    ) throws(SchemaError) {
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
        // A number is approximate if an exponent stands for its units, or if it is the value's
        // shortest form, with a point or an exponent.
        let hasExponent = digits.utf8.contains { $0 | 0x20 == UInt8(ascii: "e") }
        let isApproximate =
            hasExponent && number.exponent > 0
            || (hasExponent || digits.utf8.contains(UInt8(ascii: ".")))
                && number == DecimalNumber(value.description)
        guard !value.isZero, value.ulp <= 1 || isApproximate else {
            let type = value is Float ? "float" : "double"
            throw .data("a \(type) cannot hold \(excerpt(digits)); the nearest is \(wide)")
        }
        self = .fraction
    }
}
