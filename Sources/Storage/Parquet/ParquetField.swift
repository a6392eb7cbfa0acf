/// The type of a column's values; each is a primitive type of Iceberg.
package enum ParquetType: Sendable, Hashable {
    case boolean, int, long, float, double
    case decimal(precision: Int, scale: Int)
    /// Days since 1970.
    case date
    /// Microseconds since midnight.
    case time
    /// Microseconds since 1970.
    case timestamp(isUTC: Bool)
    case string, binary

    /// The type that stores the values, as Iceberg's specification requires.
    package var physical: PhysicalType {
        switch self {
        case .boolean: .boolean
        case .int, .date, .decimal(...9, _): .int32
        case .long, .time, .timestamp, .decimal(...18, _): .int64
        case .float: .float
        case .double: .double
        case .string, .binary: .byteArray
        // A digit takes 3.322 bits, and the sign one more.
        case .decimal(let precision, _): .fixed((precision * 3322 / 1000 + 2 + 7) / 8)
        }
    }
}

/// How values are stored; integers and floats have their least significant byte first.
package enum PhysicalType: Sendable, Equatable {
    case boolean, int32, int64, float, double, byteArray
    /// A decimal in two's complement, with its most significant byte first.
    case fixed(Int)

    /// The bytes of one value before it is encoded; `nil` if they vary.
    package var width: Int? {
        switch self {
        case .boolean: 1
        case .int32, .float: 4
        case .int64, .double: 8
        case .byteArray: nil
        case .fixed(let count): count
        }
    }

    /// The number in the format's enum `Type`.
    var code: Int {
        switch self {
        case .boolean: 0
        case .int32: 1
        case .int64: 2
        case .float: 4
        case .double: 5
        case .byteArray: 6
        case .fixed: 7
        }
    }
}

/// A field of a file's schema, with the id by which Iceberg finds it.
package struct ParquetField: Sendable, Equatable {
    package indirect enum Content: Sendable, Equatable {
        case primitive(ParquetType)
        /// Has at least one field.
        case structure([ParquetField])
        case list(element: ParquetField)
        case map(key: ParquetField, value: ParquetField)
    }

    package var id: Int
    package var name: String
    package var content: Content
    package var isRequired: Bool

    package init(id: Int, name: String, _ content: Content, isRequired: Bool = false) {
        self.id = id
        self.name = name
        self.content = content
        self.isRequired = isRequired
    }

    /// The fields directly below this one.
    package var children: [ParquetField] {
        switch content {
        case .primitive: []
        case .structure(let fields): fields
        case .list(let element): [element]
        case .map(let key, let value): [key, value]
        }
    }
}
