/// The messages that have a JSON form of their own.
enum WellKnownType: Sendable {
    case any, timestamp, duration, fieldMask, value
    /// A wrapper, `Struct` or `ListValue`, which is shown as its only field.
    case single

    /// Only the built-in files have these names, so the messages have the expected fields.
    init?(file: String, message: String) {
        switch (file, message) {
        case ("google/protobuf/any.proto", "Any"): self = .any
        case ("google/protobuf/timestamp.proto", "Timestamp"): self = .timestamp
        case ("google/protobuf/duration.proto", "Duration"): self = .duration
        case ("google/protobuf/field_mask.proto", "FieldMask"): self = .fieldMask
        case ("google/protobuf/struct.proto", "Value"): self = .value
        case ("google/protobuf/struct.proto", "Struct"),
            ("google/protobuf/struct.proto", "ListValue"),
            ("google/protobuf/wrappers.proto", _):
            self = .single
        default: return nil
        }
    }

    static let nullEnum = "google.protobuf.NullValue"
}

extension ProtobufMessage {
    /// Whether field 1 has the bytes of a number.
    var isDecimal: Bool { name == "confluent.type.Decimal" && fields[1]?.kind == .bytes }
}

/// Whether Base64 may have been meant as a number, such as `1250`, `+125`, `1e10` or `1_000`.
///
/// Such Base64 begins with a digit or a sign, and so its first byte is 0x80 or more.
func looksLikeNumber(_ text: String) -> Bool {
    let parts = text.utf8.split(maxSplits: 1, omittingEmptySubsequences: false) {
        $0 | 0x20 == UInt8(ascii: "e")
    }
    return parts.allSatisfy { part in
        let digits = part.dropFirst(part.first.map("+-".utf8.contains) == true ? 1 : 0)
        let isDigit = { (byte: UInt8) in (0x30...0x39).contains(byte) }
        return digits.first.map(isDigit) == true
            && digits.allSatisfy { isDigit($0) || $0 == UInt8(ascii: "_") }
    }
}

func camelCase(_ name: String) -> String {
    var result = ""
    var previous: Unicode.Scalar?
    for scalar in name.unicodeScalars {
        if scalar != "_" {
            result += previous == "_" ? String(scalar).uppercased() : String(scalar)
        }
        previous = scalar
    }
    return result
}

func snakeCase(_ name: String) -> String {
    name.unicodeScalars.reduce(into: "") {
        $0 += ("A"..."Z").contains($1) ? "_" + String($1).lowercased() : String($1)
    }
}

/// The fields of a `Timestamp` or a `Duration`, and their texts.
struct ProtobufTime {
    var seconds: Int64
    var nanos: Int64

    /// The years 1 to 9999.
    static let timestampSeconds: ClosedRange<Int64> = -62_135_596_800...253_402_300_799

    private static let billion: Int64 = 1_000_000_000
    /// From 0001-01-01 to 1970-01-01.
    private static let epochDays: Int64 = 719_162

    private static func days(before year: Int64) -> Int64 {
        (year - 1) * 365 + (year - 1) / 4 - (year - 1) / 100 + (year - 1) / 400
    }

    private static func monthLengths(in year: Int64) -> [Int64] {
        let february = days(before: year + 1) - days(before: year) - 337
        return [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
    }

    private static func padded(_ number: Int64, _ width: Int) -> String {
        String(repeating: "0", count: max(0, width - String(number).utf8.count)) + String(number)
    }

    /// With 0, 3, 6 or 9 digits.
    private var fraction: String {
        var digits = Self.padded(abs(nanos), 9)[...]
        while digits.hasSuffix("000") { digits.removeLast(3) }
        return digits.isEmpty ? "" : ".\(digits)"
    }

    /// `nil` outside the years 1 to 9999.
    var timestamp: String? {
        guard Self.timestampSeconds.contains(seconds),
            (0..<Self.billion).contains(nanos)
        else { return nil }
        let elapsed = seconds + Self.epochDays * 86400
        let time = elapsed % 86400
        var day = elapsed / 86400
        var year = day / 366 + 1
        while Self.days(before: year + 1) <= day { year += 1 }
        day -= Self.days(before: year)
        var month: Int64 = 1
        for length in Self.monthLengths(in: year) {
            guard day >= length else { break }
            day -= length
            month += 1
        }
        let date = [Self.padded(year, 4), Self.padded(month, 2), Self.padded(day + 1, 2)]
        let clock = [time / 3600, time / 60 % 60, time % 60].map { Self.padded($0, 2) }
        return "\(date.joined(separator: "-"))T\(clock.joined(separator: ":"))\(fraction)Z"
    }

    /// `nil` beyond 10,000 years, or if the fields differ in sign.
    var duration: String? {
        guard seconds.magnitude <= 315_576_000_000, nanos.magnitude < Self.billion,
            seconds.signum() * nanos.signum() >= 0
        else { return nil }
        return "\(seconds < 0 || nanos < 0 ? "-" : "")\(seconds.magnitude)\(fraction)s"
    }

    /// From RFC 3339.
    static func timestamp(_ text: String) -> ProtobufTime? {
        var input = Scanner(rest: text.utf8[...])
        guard let year = input.number(4, in: 1...9999), input.skip("-"),
            let month = input.number(2, in: 1...12), input.skip("-"),
            let day = input.number(2, in: 1...monthLengths(in: year)[Int(month) - 1]),
            input.skip("T"), let clock = input.hoursAndMinutes(), input.skip(":"),
            let second = input.number(2, in: 0...59), let nanos = input.fraction(),
            let offset = input.zone(), input.rest.isEmpty
        else { return nil }
        let earlier = monthLengths(in: year).prefix(Int(month) - 1).reduce(0, +)
        let days = days(before: year) + earlier + day - 1 - epochDays
        let time = ProtobufTime(seconds: days * 86400 + clock + second - offset, nanos: nanos)
        return time.timestamp == nil ? nil : time
    }

    static func duration(_ text: String) -> ProtobufTime? {
        var input = Scanner(rest: text.utf8[...])
        let sign: Int64 = input.skip("-") ? -1 : 1
        guard let seconds = input.number(input.digitCount, in: 0...Int64.max),
            let nanos = input.fraction(), input.skip("s"), input.rest.isEmpty
        else { return nil }
        let time = ProtobufTime(seconds: sign * seconds, nanos: sign * nanos)
        return time.duration == nil ? nil : time
    }

    private struct Scanner {
        var rest: String.UTF8View.SubSequence

        var digitCount: Int { rest.prefix { (0x30...0x39).contains($0) }.count }

        mutating func skip(_ expected: Unicode.Scalar) -> Bool {
            guard rest.first == UInt8(ascii: expected) else { return false }
            rest.removeFirst()
            return true
        }

        mutating func number(_ width: Int, in range: ClosedRange<Int64>) -> Int64? {
            guard digitCount >= width,
                let number = Int64(String(decoding: rest.prefix(width), as: UTF8.self)),
                range.contains(number)
            else { return nil }
            rest.removeFirst(width)
            return number
        }

        /// In nanoseconds; 0 if there is none.
        mutating func fraction() -> Int64? {
            guard skip(".") else { return 0 }
            let width = digitCount
            guard width <= 9, let digits = number(width, in: 0...Int64.max) else { return nil }
            return (width..<9).reduce(digits) { nanos, _ in nanos * 10 }
        }

        /// In seconds.
        mutating func hoursAndMinutes() -> Int64? {
            guard let hours = number(2, in: 0...23), skip(":"), let minutes = number(2, in: 0...59)
            else { return nil }
            return hours * 3600 + minutes * 60
        }

        mutating func zone() -> Int64? {
            if skip("Z") { return 0 }
            if skip("+") { return hoursAndMinutes() }
            return skip("-") ? hoursAndMinutes().map { -$0 } : nil
        }
    }
}
