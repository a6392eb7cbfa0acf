import Platform

/// Converts values such as `7d` and `1GiB` to and from the plain numbers that brokers take.
package enum ConfigUnits {
    /// The value in the unit that ends its key's name; other values are left for the broker to
    /// validate.
    package static func plain(_ value: String, of key: String) -> String {
        guard Int64(value) == nil else { return value }
        if key.hasSuffix(".ms") {
            return TimeUnit.milliseconds.parse(value).map(String.init) ?? value
        }
        if key.hasSuffix(".throttled.rate") || key.hasSuffix(".bytes.per.second") {
            return ByteSize.rate(value).map(String.init) ?? value
        }
        guard key.hasSuffix(".bytes") || key.hasSuffix(".buffer.size") else { return value }
        return ByteSize.parse(value).map(String.init) ?? value
    }

    /// A plain value with its unit, as in `7 days`, so that a plan shows a mistaken one.
    package static func spoken(_ value: String, of key: String) -> String {
        guard let number = Int64(value), key.hasSuffix(".ms") || key.hasSuffix(".bytes") else {
            return value
        }
        if number < 0 { return number == -1 ? "unlimited" : value }
        if key.hasSuffix(".ms") { return spoken(Milliseconds(number)) }
        let size = ByteSize.text(Int(number))
        return size == "\(number)" ? counted(number, "byte") : size
    }

    package static func spoken(_ duration: Milliseconds) -> String {
        let units: [(name: String, length: Int64)] = [
            ("day", 86_400_000), ("hour", 3_600_000), ("minute", 60_000), ("second", 1000),
            ("millisecond", 1),
        ]
        var (rest, terms) = (duration.rawValue, [String]())
        for (name, length) in units where rest >= length {
            terms.append(counted(rest / length, name))
            rest %= length
        }
        return terms.isEmpty ? "0 milliseconds" : terms.joined(separator: " ")
    }

    /// As in `retention.ms becomes 7 milliseconds, was 7 days`; `new` is `nil` for an unknown default.
    package static func change(of key: String, from old: String?, to new: String?) -> String {
        "\(key) becomes \(new.map { spoken($0, of: key) } ?? "the default"), "
            + "was \(old.map { spoken($0, of: key) } ?? "unset")"
    }
}
