import Bytes
import JSONParsing

/// The logical types of `bytes` and `fixed`, whose raw bytes are not meant to be read as text.
enum AvroLogicalType: Sendable, Equatable, CustomStringConvertible {
    case decimal(precision: Int, scale: Int)
    /// Each value has its own scale.
    case bigDecimal
    /// Meant as a decimal, but not declared as the specification demands, so readers get bytes.
    case invalidDecimal
    case uuid
    case duration

    /// `size` is that of a fixed.
    init?(_ json: ExactJSON, size: Int? = nil) {
        switch (json["logicalType"]?.stringValue, size) {
        case ("decimal", _): self = Self.decimal(json, size: size)
        case ("big-decimal", nil): self = .bigDecimal
        case ("uuid", 16): self = .uuid
        case ("duration", 12): self = .duration
        case _ where Self.mentionsDecimal(json): self = .invalidDecimal
        default: return nil
        }
    }

    /// Whether the attributes of a type or a field say in any way that its bytes are a decimal.
    static func mentionsDecimal(_ json: ExactJSON) -> Bool {
        let connectNames = [
            "org.apache.kafka.connect.data.Decimal", "io.debezium.data.VariableScaleDecimal",
        ]
        return ["decimal", "big-decimal"].contains(json["logicalType"]?.stringValue)
            || json["connect.name"]?.stringValue.map(connectNames.contains) == true
    }

    private static func decimal(_ json: ExactJSON, size: Int?) -> AvroLogicalType {
        guard let precision = json["precision"]?.integerValue,
            let scale = (json["scale"] ?? .number("0")).integerValue,
            (1...Int64(Int32.max)).contains(precision), (0...precision).contains(scale)
        else { return .invalidDecimal }
        let digitsPerBit = 0.301_029_995_663_981_2
        if let size, Double(precision) > Double(8 * size - 1) * digitsPerBit {
            return .invalidDecimal
        }
        return .decimal(precision: Int(precision), scale: Int(scale))
    }

    var description: String {
        switch self {
        case .decimal(let precision, let scale): "decimal(\(precision), \(scale))"
        case .bigDecimal: "big-decimal"
        case .invalidDecimal: "decimal without a valid logical type"
        case .uuid: "uuid"
        case .duration: "duration"
        }
    }

    /// How to write a value, for messages.
    var remedy: String {
        let bytes = #"its bytes as {"hex":"..."}"#
        return switch self {
        case .decimal, .bigDecimal: "write a number without quotes, or \(bytes)"
        case .uuid: "write its 36 characters, or \(bytes)"
        case .invalidDecimal, .duration: "write \(bytes)"
        }
    }

    /// Whether Avro's JSON string for these bytes may be a value that a person typed.
    ///
    /// `"12"` is such a string: as the bytes of a decimal it means 125.94, so neither reading is safe.
    /// The test is narrow where values are printed as such strings.
    func mayBeTyped(_ bytes: some Collection<UInt8>) -> Bool {
        switch self {
        case .uuid: return false
        case .duration:
            // As bytes, ISO 8601's `P1Y` would be more than 500 million months.
            return bytes.first == UInt8(ascii: "P")
                && bytes.dropFirst().allSatisfy("0123456789.,YMWDTHS".utf8.contains)
        case .decimal where bytes.count <= AvroDecimal.maxPrintedBytes: return Self.isText(bytes)
        case .bigDecimal where bytes.first.map({ Int($0) / 2 + 2 }) != bytes.count:
            // A value is a length, as many bytes, and a scale.
            return Self.isText(bytes)
        case .decimal, .bigDecimal, .invalidDecimal: return Self.isNumber(bytes)
        }
    }

    private static func isText(_ bytes: some Collection<UInt8>) -> Bool {
        let isControl = { (byte: UInt8) in
            (byte < 0x20 && ![0x09, 0x0a, 0x0d].contains(byte)) || (0x7f..<0xa0).contains(byte)
        }
        // Small negative numbers are accented letters alone.
        return bytes.isEmpty
            || !(bytes.contains(where: isControl) || bytes.allSatisfy { $0 >= 0xc0 })
    }

    /// Such as `-1 250`, `$5`, `1e3` or `12.50 EUR`.
    private static func isNumber(_ bytes: some Collection<UInt8>) -> Bool {
        let isDigit = { (byte: UInt8) in (0x30...0x39).contains(byte) }
        let signs = Array("+-.,_'eE$% \t\r\n".utf8) + [0xa0, 0xa3, 0xa5]
        let hasCurrency = bytes.suffix(3).allSatisfy { (0x41...0x5a).contains($0) }
        let number = bytes.dropLast(hasCurrency ? 3 : 0)
        return number.contains(where: isDigit)
            && number.allSatisfy { isDigit($0) || signs.contains($0) }
    }

    static func bytes(uuid text: String) -> [UInt8]? {
        guard text.utf8.count == 36 else { return nil }
        let groups = text.utf8.split(separator: UInt8(ascii: "-"))
        guard groups.map(\.count) == [8, 4, 4, 4, 12] else { return nil }
        return [UInt8](hexadecimal: groups.flatMap { $0 })
    }
}
