import Platform

/// How the text of a value is preprocessed before its type parses it.
enum ValueForm: Sendable {
    case single
    /// Items with commas between; an array or a repeated option gives them too.
    case list
    /// The home directory is expanded.
    case path
    /// One address or a list of Kafka's listeners, of which the controller's are left out.
    case listeners
}

/// How a setting's value is written, read and limited.
package struct ValueType<Value: Sendable>: Sendable {
    /// Word for the value in help: `SIZE`, `DURATION`.
    package let placeholder: String
    /// The allowed values, as a phrase that follows "expected".
    package let allowed: String
    package let parse: @Sendable (String) -> Value?
    /// Formats a value as people write it, with units.
    package let text: @Sendable (Value) -> String
    /// Formats a value as Kafka's tools write it, with bare numbers.
    package let plain: @Sendable (Value) -> String
    let form: ValueForm

    /// `plain` defaults to `text`.
    init(
        placeholder: String,
        allowed: String,
        parse: @escaping @Sendable (String) -> Value?,
        text: @escaping @Sendable (Value) -> String,
        plain: (@Sendable (Value) -> String)? = nil,
        form: ValueForm = .single
    ) {
        self.placeholder = placeholder
        self.allowed = allowed
        self.parse = parse
        self.text = text
        self.plain = plain ?? text
        self.form = form
    }

    /// The same type without one value inside its range.
    func excluding(_ value: Value, allowed: String) -> Self where Value: Equatable {
        Self(
            placeholder: placeholder,
            allowed: allowed,
            parse: { [parse] in parse($0).flatMap { $0 == value ? nil : $0 } },
            text: text,
            plain: plain
        )
    }
}

extension ValueType where Value: FixedWidthInteger {
    package static func count(_ range: ClosedRange<Int>) -> Self {
        Self(
            placeholder: "N",
            allowed: "a whole number \(describe(range) { "\($0)" })",
            parse: { Int($0).flatMap { range.contains($0) ? Value(exactly: $0) : nil } },
            text: { "\($0)" }
        )
    }

    /// Bytes; a lower bound of -1 says that -1 stands for "no limit".
    package static func bytes(_ range: ClosedRange<Int>) -> Self { size(range, ByteSize.parse) }

    /// Like ``bytes(_:)``, but the value may end in `/s`.
    package static func rate(_ range: ClosedRange<Int>) -> Self { size(range, ByteSize.rate) }

    private static func size(
        _ range: ClosedRange<Int>,
        _ parse: @escaping @Sendable (String) -> Int?
    ) -> Self {
        Self(
            placeholder: "SIZE",
            allowed: "a size such as 65536, 64KiB or 1GiB, \(describe(range, ByteSize.text))",
            parse: { text in
                let value = text == "-1" ? -1 : parse(text)
                return value.flatMap { range.contains($0) ? Value(exactly: $0) : nil }
            },
            text: { $0 == -1 ? "-1" : ByteSize.text(Int($0)) },
            plain: { "\($0)" }
        )
    }

    /// A number for which a negative value has no special meaning.
    package static func level(_ range: ClosedRange<Int>) -> Self {
        Self(
            placeholder: "N",
            allowed: "a whole number \(range.lowerBound) to \(range.upperBound)",
            parse: count(range).parse,
            text: { "\($0)" }
        )
    }

    /// A duration, kept in milliseconds; a bare number and `range` count in `unit`.
    ///
    /// A lower bound of -1 says that -1 stands for "no limit". A bound of 1 means "more than zero".
    package static func duration(_ unit: TimeUnit, _ range: ClosedRange<Int>) -> Self {
        let least = range.lowerBound == 1 ? 1 : max(0, range.lowerBound) * unit.rawValue
        let allowed = least...range.upperBound * unit.rawValue
        let bounds = describe((range.lowerBound == -1 ? -1 : least)...allowed.upperBound) {
            TimeUnit.milliseconds.text($0)
        }
        return Self(
            placeholder: "DURATION",
            allowed: "a duration such as 500ms, 30s or 7d, or a number of \(unit), \(bounds)",
            parse: { text in
                if text == "-1" { return range.lowerBound == -1 ? -1 : nil }
                return unit.milliseconds(in: text).flatMap {
                    allowed.contains($0) ? Value(exactly: $0) : nil
                }
            },
            text: { TimeUnit.milliseconds.text(Int($0)) },
            // Rounded up, because Kafka's tools read whole numbers.
            plain: { $0 <= 0 ? "\($0)" : "\((Int($0) - 1) / unit.rawValue + 1)" }
        )
    }

    private static func describe(_ range: ClosedRange<Int>, _ text: (Int) -> String) -> String {
        let least = range.lowerBound == -1 ? 0 : range.lowerBound
        let bounds =
            range.upperBound == .max
            ? "\(text(least)) or more" : "\(text(least)) to \(text(range.upperBound))"
        return range.lowerBound == -1 ? bounds + ", or -1 for no limit" : bounds
    }
}

extension ValueType<Milliseconds> {
    /// The same syntax and bounds as for a duration in a bare integer.
    package static func duration(_ unit: TimeUnit, _ range: ClosedRange<Int>) -> Self {
        let bare = ValueType<Int64>.duration(unit, range)
        return Self(
            placeholder: bare.placeholder,
            allowed: bare.allowed,
            parse: { bare.parse($0).map(Milliseconds.init(_:)) },
            text: { bare.text($0.rawValue) },
            plain: { bare.plain($0.rawValue) }
        )
    }
}

extension ValueType<Bool> {
    package static let flag = Self(
        placeholder: "true|false",
        allowed: "true or false",
        parse: { Bool($0.lowercased()) },
        text: { "\($0)" }
    )
}

extension ValueType<String> {
    static func nonEmpty(
        _ placeholder: String,
        _ allowed: String,
        form: ValueForm = .single
    ) -> Self {
        Self(
            placeholder: placeholder,
            allowed: allowed,
            parse: { $0.isEmpty ? nil : $0 },
            text: { $0 },
            form: form
        )
    }

    package static func path(_ placeholder: String, _ allowed: String) -> Self {
        nonEmpty(placeholder, allowed, form: .path)
    }

    package static func choice(_ names: [String]) -> Self {
        Self(
            placeholder: names.joined(separator: "|"),
            allowed: names.count == 1
                ? "only \(names[0])" : "one of \(names.joined(separator: ", "))",
            parse: { text in names.first { $0.lowercased() == text.lowercased() } },
            text: { $0 }
        )
    }
}

extension ValueType<SocketAddress> {
    /// `HOST:PORT`, with Kafka's `PLAINTEXT://` before it or without.
    package static let address = Self(
        placeholder: "HOST:PORT",
        allowed: "HOST:PORT, [IPV6]:PORT or :PORT",
        parse: { text in
            let scheme = "PLAINTEXT://"
            let rest =
                text.uppercased().hasPrefix(scheme) ? text.dropFirst(scheme.count) : text[...]
            return SocketAddress(String(rest)).flatMap { isHost($0.host) ? $0 : nil }
        },
        text: { "\($0)" }
    )
}

/// Whether the text can be a host name or address; rejects pasted quotes, spaces and schemes.
private func isHost(_ text: String) -> Bool {
    !text.isEmpty && text.allSatisfy { $0.isLetter || $0.isNumber || ".-_:%".contains($0) }
}

extension ValueType<[String]> {
    package static let hostNames = Self(
        placeholder: "NAME,…",
        allowed: "host names with commas between, or * for any",
        parse: { text in
            let names = text.listItems
            return !names.isEmpty && names.allSatisfy { $0 == "*" || isHost($0) } ? names : nil
        },
        text: { $0.joined(separator: ",") },
        form: .list
    )
}

extension ValueType<AdminAddress> {
    package static let adminAddress = Self(
        placeholder: "HOST:PORT|none",
        allowed: ValueType<SocketAddress>.address.allowed + ", or none",
        parse: { text in
            if text.lowercased() == "none" { return AdminAddress.none }
            return ValueType<SocketAddress>.address.parse(text).map(AdminAddress.at)
        },
        text: { if case .at(let address) = $0 { "\(address)" } else { "none" } }
    )
}

extension ValueType<Logger.Level> {
    package static let logLevel = Self(
        placeholder: Logger.Level.allCases.map { "\($0)" }.joined(separator: "|"),
        allowed: "one of \(Logger.Level.allCases.map { "\($0)" }.joined(separator: ", "))",
        parse: { text in
            // Log4j's names for two of the levels.
            let name = text.lowercased()
            return Logger.Level(name: ["warn": "warning", "fatal": "error"][name] ?? name)
        },
        text: { "\($0)" }
    )
}

extension ValueType<Logger.Format> {
    package static let logFormat = Self(
        placeholder: "text|json",
        allowed: "text or json",
        parse: { Logger.Format(rawValue: $0.lowercased()) },
        text: { $0.rawValue }
    )
}
