import Parquet
import Schemas

/// Pairs the fields of a record with the columns of a struct; no column gets two fields.
struct FieldMatching {
    /// The evidence that a column holds a field, the strongest first.
    private enum Rule: CaseIterable {
        case numberAndName, number, name, formerName, alias
    }

    /// For each field; `nil` if it needs a new column.
    private(set) var columnIndexes: [Int?]

    init(
        _ fields: [ValueField],
        _ existing: [ParquetField],
        in columns: TableColumns,
        from source: RecordSource
    ) {
        columnIndexes = fields.map { _ in nil }
        var free = existing.indices.compactMap { index in
            columns.fieldOrigins[existing[index].id].map { (index: index, origin: $0) }
        }
        for rule in Rule.allCases {
            for (position, field) in fields.enumerated() where columnIndexes[position] == nil {
                let (name, aliases) = (FieldOrigin.key(field.name), field.aliasKeys)
                func applies(to origin: FieldOrigin) -> Bool {
                    let isOwn = origin.owner == source.type
                    let hasNumber = isOwn && origin.number == field.number
                    func isKnown(_ key: String) -> Bool {
                        origin.name == key || origin.otherNames.contains(key)
                    }
                    return switch rule {
                    case .numberAndName: hasNumber && isKnown(name)
                    case .number: hasNumber && !origin.isShared
                    case .name: origin.name == name
                    case .formerName: isOwn && field.number == nil && isKnown(name)
                    case .alias: isOwn && !origin.isShared && aliases.contains(where: isKnown)
                    }
                }
                let found = free.firstIndex {
                    applies(to: $0.origin) && columns.can(existing[$0.index], hold: field.type)
                }
                columnIndexes[position] = found.map { free.remove(at: $0).index }
            }
        }
    }
}

extension ValueField {
    var aliasKeys: [String] { aliases.prefix(FieldOrigin.maxOtherNames / 2).map(FieldOrigin.key) }
}

extension TableColumns {
    /// Whether the column takes values of the type, as it is or after it has evolved.
    fileprivate func can(_ column: ParquetField, hold type: ValueType) -> Bool {
        switch (column.content, type.shape) {
        case (.primitive(let current), .leaf(let leaf)):
            return current.widened(for: leaf) != nil
                && jsonFields.contains(column.id) == (leaf == .json)
        case (.structure, .record): return true
        case (.list(let element), .list(let item)): return can(element, hold: item)
        case (.map(let key, let value), .map(let keyType, let valueType)):
            // Iceberg's Java library does not change the key of a map.
            guard case .primitive(let current) = key.content, case .leaf(let leaf) = keyType.shape
            else { return false }
            return current.widened(for: leaf) == current && can(value, hold: valueType)
        default: return false
        }
    }
}

extension ParquetType {
    init(_ leaf: ValueType.Leaf) {
        self =
            switch leaf {
            case .boolean: .boolean
            case .int: .int
            case .long: .long
            case .float: .float
            case .double: .double
            case .decimal(let precision, let scale): .decimal(precision: precision, scale: scale)
            case .date: .date
            case .time: .time
            case .timestamp: .timestamp(isUTC: false)
            case .timestamptz: .timestamp(isUTC: true)
            case .string, .json: .string
            case .binary: .binary
            }
    }

    /// The type that holds both, if Iceberg can promote the narrower one to it.
    func widened(for leaf: ValueType.Leaf) -> ParquetType? {
        switch (self, ParquetType(leaf)) {
        case (.int, .long), (.long, .int): .long
        case (.float, .double), (.double, .float): .double
        case (.decimal(let precision, let scale), .decimal(let other, let otherScale)):
            scale == otherScale ? .decimal(precision: max(precision, other), scale: scale) : nil
        case (_, let other): other == self ? self : nil
        }
    }
}
