import JSONParsing

/// The logical types of `bytes` and `fixed`, whose bytes are not the text that a person means.
enum AvroLogicalType: Sendable, Equatable, CustomStringConvertible {
    case decimal(precision: Int, scale: Int)
    /// Each value has its own scale.
    case bigDecimal
    /// Readers ignore it, as the specification says, and get bytes.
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
        default: return nil
        }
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
        case .invalidDecimal: "decimal without a valid precision and scale"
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

    /// Whether Avro's JSON string for these bytes could be something that a person typed.
    ///
    /// `"12"` is such a string: as the bytes of a decimal it means 125.94, so neither reading is safe.
    static func mayBeText(_ bytes: some Collection<UInt8>) -> Bool {
        let isControl = { (byte: UInt8) in
            (byte < 0x20 && ![0x09, 0x0a, 0x0d].contains(byte)) || (0x7f..<0xa0).contains(byte)
        }
        // Small negative numbers are accented letters alone.
        return bytes.isEmpty
            || !(bytes.contains(where: isControl) || bytes.allSatisfy { $0 >= 0xc0 })
    }

    /// The bytes that pairs of hexadecimal digits stand for.
    static func bytes(hexadecimal text: some Collection<UInt8>) -> [UInt8]? {
        let digits = text.compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
        guard digits.count == text.count, digits.count.isMultiple(of: 2) else { return nil }
        return stride(from: 0, to: digits.count, by: 2).map {
            UInt8(digits[$0] << 4 | digits[$0 + 1])
        }
    }

    static func bytes(uuid text: String) -> [UInt8]? {
        guard text.utf8.count == 36 else { return nil }
        let groups = text.utf8.split(separator: UInt8(ascii: "-"))
        guard groups.map(\.count) == [8, 4, 4, 4, 12] else { return nil }
        return bytes(hexadecimal: groups.flatMap { $0 })
    }
}
