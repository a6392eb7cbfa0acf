import Platform

/// How the text of an option or a positional argument becomes a value.
package struct ValueKind<Value: Sendable>: Sendable {
    /// The value's name in help, as in `HOST:PORT`.
    package let placeholder: String
    /// Completes "expected …" in an error.
    package let expected: String
    package let completion: Completion
    package let parse: @Sendable (String) -> Value?

    package init(
        _ placeholder: String,
        expected: String,
        completion: Completion = .none,
        parse: @escaping @Sendable (String) -> Value?
    ) {
        self.placeholder = placeholder
        self.expected = expected
        self.completion = completion
        self.parse = parse
    }

    package func completing(_ completion: Completion) -> Self {
        Self(placeholder, expected: expected, completion: completion, parse: parse)
    }

    /// One of a few words, each with its value; letter case does not matter.
    package static func choice(_ choices: KeyValuePairs<String, Value>) -> Self {
        choice(choices.map { ($0.key, $0.value) })
    }

    package static func choice(_ choices: [(word: String, value: Value)]) -> Self {
        let words = choices.map(\.word)
        let last = words.last ?? ""
        return Self(
            words.joined(separator: "|"),
            expected: words.count > 1
                ? "\(words.dropLast().joined(separator: ", ")) or \(last)" : last,
            completion: .words(words)
        ) { text in
            let exact = choices.first { $0.word == text }
            return (exact ?? choices.first { $0.word.lowercased() == text.lowercased() })?.value
        }
    }
}

/// What a shell offers for a value.
package enum Completion: Sendable, Equatable {
    case none
    case words([String])
    case path
}

extension ValueKind where Value: CaseIterable & RawRepresentable<String> {
    /// The raw value of one of the type's cases.
    package static var cases: Self { choice(Value.allCases.map { ($0.rawValue, $0) }) }
}

extension ValueKind where Value == String {
    /// Any text, which may be empty.
    package static func text(_ placeholder: String) -> Self {
        Self(placeholder, expected: "a text") { $0 }
    }

    /// Any non-empty text.
    package static func name(_ placeholder: String = "NAME") -> Self {
        Self(placeholder, expected: "a name") { $0.isEmpty ? nil : $0 }
    }

    package static func path(_ placeholder: String = "FILE") -> Self {
        Self(placeholder, expected: "a path", completion: .path) { $0.isEmpty ? nil : $0 }
    }
}

extension ValueKind where Value: FixedWidthInteger {
    package static func integer(_ range: ClosedRange<Value>, _ placeholder: String = "N") -> Self {
        Self(
            placeholder,
            expected: "a whole number from \(range.lowerBound) to \(range.upperBound)"
        ) { Value($0).flatMap { range.contains($0) ? $0 : nil } }
    }
}

extension ValueKind where Value == Int {
    /// Bytes, as in `64KiB`.
    package static func size(_ range: ClosedRange<Int>) -> Self {
        let (least, most) = (ByteSize.text(range.lowerBound), ByteSize.text(range.upperBound))
        return Self("SIZE", expected: "a size such as 100, 64KiB or 1MiB, \(least) to \(most)") {
            ByteSize.parse($0).flatMap { range.contains($0) ? $0 : nil }
        }
    }
}

extension ValueKind where Value == Milliseconds {
    /// A duration such as `30s`; a number without a unit is in `bare`.
    ///
    /// The default range, ten years, still fits an `Int64` of nanoseconds.
    package static func duration(
        bare: TimeUnit = .seconds,
        _ range: ClosedRange<Int> = 0...315_360_000_000
    ) -> Self {
        let unit = TimeUnit.milliseconds
        let bounds = "\(unit.text(range.lowerBound)) to \(unit.text(range.upperBound))"
        return Self("TIME", expected: "a duration such as 5ms or 30s, \(bounds)") {
            bare.milliseconds(in: $0).flatMap { range.contains($0) ? Milliseconds($0) : nil }
        }
    }
}

extension ValueKind where Value == SocketAddress {
    package static var address: Self {
        Self("HOST:PORT", expected: "HOST:PORT") { SocketAddress($0) }
    }
}

extension ValueKind where Value == (key: String, value: String) {
    /// `KEY=VALUE`, split at the first equals sign; the value may be empty.
    package static var pair: Self {
        Self("KEY=VALUE", expected: "KEY=VALUE") { text in
            guard let sign = text.firstIndex(of: "="), sign != text.startIndex else { return nil }
            return (String(text[..<sign]), String(text[sign...].dropFirst()))
        }
    }
}

extension ValueKind {
    /// A comma-separated list of values of this kind.
    package var list: ValueKind<[Value]> {
        ValueKind<[Value]>(
            placeholder + ",...",
            expected: expected + ", or several with commas between them"
        ) { [parse] text in
            let parts = text.split(separator: ",", omittingEmptySubsequences: false)
            let values = parts.compactMap { parse($0.trimmed) }
            return values.count == parts.count ? values : nil
        }
    }
}
