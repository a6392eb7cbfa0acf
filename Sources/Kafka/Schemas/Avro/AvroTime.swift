import JSONParsing

/// The meaning that a logical type of dates or times gives to a number.
struct AvroTimeUnit: Sendable, Equatable {
    enum Kind { case date, timeOfDay, instant, localTime }

    /// A schema may give a type any number of attributes, and they are searched for each value.
    private static let searchedProperties = 16

    let kind: Kind
    let unitsPerSecond: Int64

    /// `nil` for other logical types, and for one that does not fit the primitive type.
    init?(of type: AvroType.Primitive, _ properties: AvroProperties) {
        let name = properties.prefix(Self.searchedProperties).first { $0.name == "logicalType" }
        guard let name = name?.value.stringValue else { return nil }
        switch (name, type) {
        case ("date", .int): (kind, unitsPerSecond) = (.date, 1)
        case ("time-millis", .int): (kind, unitsPerSecond) = (.timeOfDay, 1_000)
        case ("time-micros", .long): (kind, unitsPerSecond) = (.timeOfDay, 1_000_000)
        case ("timestamp-millis", .long): (kind, unitsPerSecond) = (.instant, 1_000)
        case ("timestamp-micros", .long): (kind, unitsPerSecond) = (.instant, 1_000_000)
        case ("timestamp-nanos", .long): (kind, unitsPerSecond) = (.instant, 1_000_000_000)
        case ("local-timestamp-millis", .long): (kind, unitsPerSecond) = (.localTime, 1_000)
        case ("local-timestamp-micros", .long): (kind, unitsPerSecond) = (.localTime, 1_000_000)
        case ("local-timestamp-nanos", .long): (kind, unitsPerSecond) = (.localTime, 1_000_000_000)
        default: return nil
        }
    }
}

/// A number in decoded JSON whose logical type makes it a date or a time.
struct AvroTime: Sendable, Equatable {
    let value: Int64
    let unit: AvroTimeUnit
    /// The range of the number's digits in the JSON's UTF-8.
    let range: Range<Int>

    /// In ISO 8601; `nil` outside the years 1 to 9999, or for a time of day outside a day.
    var text: String? {
        let (kind, unitsPerSecond) = (unit.kind, unit.unitsPerSecond)
        // A date is an `int` of days, so this cannot overflow.
        let units = kind == .date ? value * 86_400 : value
        var (seconds, rest) = units.quotientAndRemainder(dividingBy: unitsPerSecond)
        if rest < 0 { (seconds, rest) = (seconds - 1, rest + unitsPerSecond) }
        let time = ProtobufTime(seconds: seconds, nanos: rest * (1_000_000_000 / unitsPerSecond))
        guard let instant = time.timestamp else { return nil }
        return switch kind {
        case .instant: instant
        case .localTime: String(instant.dropLast())
        case .date: String(instant.prefix(10))
        case .timeOfDay:
            (0..<86_400).contains(seconds) ? String(instant.dropFirst(11).dropLast()) : nil
        }
    }
}
