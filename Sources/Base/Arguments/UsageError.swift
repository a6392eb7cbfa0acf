import Platform

/// One error in a command line.
package enum ArgumentError: Error, Equatable, CustomStringConvertible {
    case missingCommand(among: [String])
    /// `previous` is the word before it: a stray word may be the value of a misspelled option.
    case unknownCommand(String, previous: String, among: [String])
    case unexpectedArgument(String, previous: String)
    case missingArgument(String)
    case unknownOption(String, among: [String])
    /// A prefix of longer options, as `--to` is of `--to-start` and `--to-end`.
    case incompleteOption(String, of: [String])
    /// An option that only other commands take; `owners` are the sibling commands that do.
    case misplacedOption(String, owners: [String], command: String)
    case missingValue(option: String, placeholder: String)
    case unexpectedValue(option: String)
    /// The value is `nil` if it is a secret.
    case invalidValue(name: String, value: String?, expected: String)

    package var description: String {
        switch self {
        case .missingCommand(let names):
            "no command given; expected one of \(names.joined(separator: ", "))"
        case .unknownCommand(let name, _, let names):
            "unknown command \(name)\(Spelling.suggestion(for: name, among: names))"
        case .unexpectedArgument(let word, _): "unexpected argument \(word)"
        case .missingArgument(let name): "\(name) is missing"
        case .unknownOption(let name, let names):
            "unknown flag \(name)\(Spelling.suggestion(for: name, among: names))"
        case .incompleteOption(let name, let names):
            "unknown flag \(name); did you mean \(names.joined(separator: " or "))?"
        case .misplacedOption(let name, let owners, let command):
            owners.isEmpty || owners.count > 5
                ? "\(name) is for other commands, not for \(command)"
                : "\(name) is for \(owners.joined(separator: ", ")), not for \(command)"
        case .missingValue(let name, let placeholder):
            "\(name) needs a value: \(name) \(placeholder)"
        case .unexpectedValue(let name): "\(name) takes no value"
        case .invalidValue(let name, let value, let expected):
            "\(name) is \(value.map { "'\($0)'" } ?? "not valid"); expected \(expected)"
        }
    }
}

/// The first error of a command line; later errors often follow from it.
package struct UsageError: Error, Equatable, CustomStringConvertible {

    package let reason: ArgumentError
    /// The command whose help applies, with the program's name.
    package let command: String

    package var description: String { reason.description }
}
