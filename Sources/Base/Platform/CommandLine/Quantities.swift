/// Sizes in bytes as people write them: `1048576`, `64KiB`, `2Gi`, `512m`, `1MB`.
///
/// Letter case does not matter. `KB` to `TB` are powers of 1000; a lone letter is a power of 1024,
/// as it is to the JVM, Docker and systemd.
package enum ByteSize {
    private static let units: [(name: String, factor: Int)] = [
        ("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10),
        ("Ti", 1 << 40), ("Gi", 1 << 30), ("Mi", 1 << 20), ("Ki", 1 << 10),
        ("T", 1 << 40), ("G", 1 << 30), ("M", 1 << 20), ("K", 1 << 10),
        ("TB", 1_000_000_000_000), ("GB", 1_000_000_000), ("MB", 1_000_000), ("KB", 1000), ("B", 1),
    ]

    package static func parse(_ text: String) -> Int? {
        Quantity.parse(text[...], bare: 1) { name in
            units.first { $0.name.lowercased() == name.lowercased() }?.factor
        }
    }

    /// Formats a size in the largest binary unit that represents it exactly.
    package static func text(_ bytes: Int) -> String {
        let unit = units.prefix(4).first { bytes != 0 && bytes % $0.factor == 0 }
        return unit.map { "\(bytes / $0.factor)\($0.name)" } ?? "\(bytes)"
    }

    /// A size for a message, as in `1.5 GiB`.
    package static func rounded(_ bytes: some BinaryInteger) -> String {
        let units = [("PiB", 50), ("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)]
        guard let (name, shift) = units.first(where: { bytes.magnitude >> $0.1 > 0 }) else {
            return "\(bytes) B"
        }
        return "\(Decimals.text(Double(bytes) / Double(1 << shift), 1)) \(name)"
    }

    /// Bytes per second, as in `50MiB` or `50MiB/s`.
    package static func rate(_ text: String) -> Int? {
        // Mb/s is the usual way to write megabits.
        guard !text.hasSuffix("b/s") else { return nil }
        return parse(text.hasSuffix("/s") ? String(text.dropLast(2)) : text)
    }
}

/// A unit of time that a setting counts in.
package enum TimeUnit: Int, Sendable {
    case milliseconds = 1
    case seconds = 1000
    case minutes = 60_000
    case hours = 3_600_000

    private static let units: [(name: String, factor: Int)] = [
        ("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000),
    ]

    private static let longNames: [(names: [String], factor: Int)] = [
        (["ms", "millis", "millisecond", "milliseconds"], 1),
        (["s", "sec", "secs", "second", "seconds"], 1000),
        (["m", "min", "mins", "minute", "minutes"], 60_000),
        (["h", "hr", "hrs", "hour", "hours"], 3_600_000),
        (["d", "day", "days"], 86_400_000),
        (["w", "week", "weeks"], 604_800_000),
    ]

    /// Parses `90s`, `7d` or a number without a unit into a count of this unit.
    ///
    /// The result is `nil` if the text is not a duration, or not a whole number of this unit.
    package func parse(_ text: String) -> Int? {
        if text == "-1" { return -1 }
        guard let milliseconds = milliseconds(in: text), milliseconds % rawValue == 0 else {
            return nil
        }
        return milliseconds / rawValue
    }

    /// Parses a duration into milliseconds; a number without a unit is in this unit.
    package func milliseconds(in text: String) -> Int? {
        var rest = text[...]
        var total = 0
        // Parse one term at a time, as in `1h30m`. Only a single number may omit its unit.
        repeat {
            let number = rest.prefix { $0.isNumber || $0 == "." }
            let term = rest[
                ..<(rest[number.endIndex...].firstIndex(where: \.isNumber) ?? rest.endIndex)
            ]
            let bare = term.utf8.count == text.utf8.count ? rawValue : nil
            guard let part = Quantity.parse(term, bare: bare, factor: Self.factor(of:)) else {
                return nil
            }
            let (sum, overflow) = total.addingReportingOverflow(part)
            guard !overflow else { return nil }
            total = sum
            rest = rest[term.endIndex...]
        } while !rest.isEmpty
        return total
    }

    private static func factor(of name: Substring) -> Int? {
        // A capital M is as often a month as a minute.
        let word = name.split(separator: " ").joined(separator: " ")
        return word == "M" ? nil : longNames.first { $0.names.contains(word.lowercased()) }?.factor
    }

    /// Formats a duration in the largest unit that represents it exactly.
    package func text(_ amount: Int) -> String {
        let (milliseconds, overflow) = amount.multipliedReportingOverflow(by: rawValue)
        guard amount > 0, !overflow else { return "\(amount)" }
        let unit = Self.units.last { milliseconds % $0.factor == 0 }
        return unit.map { "\(milliseconds / $0.factor)\($0.name)" } ?? "\(amount)"
    }

    /// A duration for a message, as in `3 hours`; it is rounded down.
    package func rounded(_ amount: Int) -> String {
        let seconds = Int(min(max(0, Double(amount) * Double(rawValue) / 1000), 1e18))
        let units = [("day", 86_400), ("hour", 3_600), ("minute", 60)]
        let (name, length) = units.first { seconds >= 2 * $0.1 } ?? ("second", 1)
        return counted(seconds / length, name)
    }
}

private enum Quantity {
    static func parse(_ text: Substring, bare: Int?, factor factorOf: (Substring) -> Int?) -> Int? {
        let digits = text.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
        let name = text.dropFirst(digits.count).drop { $0 == " " }
        let factor = name.isEmpty ? bare : factorOf(name)
        guard let factor, !digits.isEmpty else { return nil }
        let parts = digits.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count <= 2, let whole = Int(parts[0]) else { return nil }
        let (product, overflow) = whole.multipliedReportingOverflow(by: factor)
        guard !overflow else { return nil }
        guard parts.count == 2 else { return product }
        return fraction(parts[1], of: factor).flatMap { part in
            let (sum, overflow) = product.addingReportingOverflow(part)
            return overflow ? nil : sum
        }
    }

    /// Returns the fraction `digits` of `factor` if it is a whole number: `.5` of 1024 is 512.
    private static func fraction(_ digits: Substring, of factor: Int) -> Int? {
        guard (1...6).contains(digits.count), let value = Int(digits) else { return nil }
        var scale = 1
        for _ in digits { scale *= 10 }
        let (product, overflow) = value.multipliedReportingOverflow(by: factor)
        guard !overflow, product % scale == 0 else { return nil }
        return product / scale
    }
}

/// `1 move`, `2 moves`.
package func counted(_ count: some BinaryInteger, _ noun: String) -> String {
    "\(count) \(noun)\(count == 1 ? "" : "s")"
}
