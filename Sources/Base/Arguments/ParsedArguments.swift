/// A parsed command line: the command, and its parameters in the order given.
///
/// The parser has checked every value, and that the required positional arguments are present.
package struct ParsedArguments: Sendable {
    package struct Entry: Sendable {
        /// The name of the parameter.
        package let name: String
        /// The name as it was written, which may be an alias.
        package let spelling: String
        /// Empty for a flag.
        package let text: String
    }

    /// The command's words, as in `["topic", "create"]`.
    package internal(set) var command: [String] = []
    package internal(set) var entries: [Entry] = []

    package func contains(_ parameter: some Parameter) -> Bool {
        entries.contains { $0.name == parameter.spec.name }
    }

    package subscript(flag: Flag) -> Bool { contains(flag) }

    /// The last value given.
    package subscript<Value>(option: Option<Value>) -> Value? { all(option).last }

    /// The value of a positional parameter that takes exactly one word.
    package subscript<Value>(positional: Positional<Value>) -> Value {
        guard positional.spec.count == .one, let value = all(positional).first else {
            preconditionFailure("\(positional.spec.name) is not a required parameter of \(command)")
        }
        return value
    }

    package func all<Value>(_ option: Option<Value>) -> [Value] {
        texts(of: option).compactMap(option.kind.parse)
    }

    package func all<Value>(_ positional: Positional<Value>) -> [Value] {
        texts(of: positional).compactMap(positional.kind.parse)
    }

    private func texts(of parameter: some Parameter) -> [String] {
        entries.filter { $0.name == parameter.spec.name }.map(\.text)
    }
}
