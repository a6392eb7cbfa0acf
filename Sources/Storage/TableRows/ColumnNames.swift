/// Gives the fields of one struct names that readers accept, and that differ in any case.
struct ColumnNames {
    /// Without a suffix.
    static let maxBytes = 128

    /// The partition field's name, and the metadata columns of Iceberg and of ClickHouse.
    private static let reservedInRow = [
        "kafka_timestamp_day", "_file", "_pos", "_deleted", "_spec_id", "_partition", "_row_id",
        "_last_updated_sequence_number", "_path", "_size", "_time",
    ]

    private var taken: Set<String>

    init(taken: [String], isRow: Bool) {
        // ClickHouse refuses a table in which a struct has a field named `null`.
        self.taken = Set(taken.map { $0.lowercased() } + (isRow ? Self.reservedInRow : ["null"]))
    }

    /// Returns a column's name for each of `wanted`.
    ///
    /// A name that needs no change goes first, so that no suffix or replacement takes it.
    mutating func assign(_ wanted: [String]) -> [String] {
        let unchanged = wanted.map { Self.safe($0) == $0 && take($0) }
        return zip(wanted, unchanged).map { name, isUnchanged in
            guard !isUnchanged else { return name }
            let base = Self.safe(name)
            var (candidate, suffix) = (base, 1)
            while !take(candidate) {
                suffix += 1
                candidate = "\(base)_\(suffix)"
            }
            return candidate
        }
    }

    private mutating func take(_ name: String) -> Bool { taken.insert(name.lowercased()).inserted }

    /// Replaces all but letters and digits with `_`, since readers take dots and more as syntax.
    private static func safe(_ name: String) -> String {
        var result = ""
        for scalar in name.unicodeScalars {
            guard result.utf8.count + UTF8.width(scalar) <= maxBytes else { break }
            let isKept = scalar.properties.isAlphabetic || ("0"..."9").contains(scalar)
            result.unicodeScalars.append(isKept ? scalar : "_")
        }
        return result.isEmpty ? "_" : result
    }
}
