import Platform

/// Parses a command line against a program's declarations, and collects every error.
///
/// Options may appear anywhere, also before the command, so the command is found in a first pass.
/// After `--` no word is an option.
struct ArgumentParser {
    private(set) var path: CommandPath
    private(set) var parsed = ParsedArguments()
    private(set) var errors: [ArgumentError] = []
    private let root: CommandPath
    private let words: [String]
    private let values: Program.Values
    /// The indexes of the words that name the command.
    private var commandIndices: Set<Int> = []
    /// The index of the first word that should have been a command but is unknown.
    private var unknownCommandIndex: Int?

    init(_ program: CommandSpec, _ words: [String], values: Program.Values) {
        self.values = values
        root = CommandPath(commands: [program])
        path = root
        self.words = words
        findCommand()
        parsed.command = path.words
        readParameters()
    }

    private static func isOption(_ word: String) -> Bool {
        word.hasPrefix("-") && word.dropFirst().first.map { !$0.isNumber } ?? false
    }

    /// An option and the value that is attached to it, as in `--count=1`, `-n=1` and `-n1`.
    private func split(_ word: String) -> (name: String, value: String?) {
        let (short, rest) = (String(word.prefix(2)), word.dropFirst(2))
        var options: [ParameterSpec] { path.optionsInTree }
        if short != "--", !rest.isEmpty, rest.first != "=",
            Self.find(short, before: String(rest), in: options)?.form == .option
        {
            // `-brokers` is a long option that lacks a dash, not `-b` with the value `rokers`.
            let long = "-" + word.prefix { $0 != "=" }
            let known = root.tree.flatMap(\.command.options).flatMap(\.spellings)
            if long.count < 5 || !known.contains(where: { $0.hasPrefix(long) }) {
                return (short, String(rest))
            }
        }
        let bytes = word.utf8
        guard let sign = bytes.firstIndex(of: UInt8(ascii: "=")) else { return (word, nil) }
        return (
            String(decoding: bytes[..<sign], as: UTF8.self),
            String(decoding: bytes[sign...].dropFirst(), as: UTF8.self)
        )
    }

    /// Finds an option; `value` distinguishes it from a flag with the same short spelling.
    private static func find(
        _ name: String,
        before value: String? = nil,
        in options: [ParameterSpec]
    ) -> ParameterSpec? {
        options.first {
            guard let alias = $0.sharedAlias, let value else { return false }
            return alias.name == name && alias.recognizes(value)
        } ?? options.first { $0.isSpelled(name) }
    }

    /// The word after `index`, unless it is an option.
    private func operand(after index: Int) -> String? {
        words.dropFirst(index + 1).first.flatMap { Self.isOption($0) ? nil : $0 }
    }

    /// The word after the option at `index`, if it is that option's value.
    private func value(of option: ParameterSpec, at index: Int) -> String? {
        guard option.form != .flag, index + 1 < words.count, !commandIndices.contains(index + 1)
        else { return nil }
        let next = words[index + 1]
        if option.form == .optionalValue { return option.accepts(next) ? next : nil }
        return values == .anyWord || !next.hasPrefix("--") ? next : nil
    }

    private mutating func findCommand() {
        var index = 0
        while index < words.count, !path.command.subcommands.isEmpty, words[index] != "--" {
            if Self.isOption(words[index]) {
                let (name, attached) = split(words[index])
                let next = attached ?? operand(after: index)
                let option = Self.find(name, before: next, in: path.optionsInTree)
                if attached == nil, let option, value(of: option, at: index) != nil { index += 1 }
            } else if let child = command(named: words[index]) {
                path = child
                commandIndices.insert(index)
            } else if words[index] == "help" || words[index] == "version" && path.words.isEmpty {
                parsed.entries.append(
                    .init(name: "--" + words[index], spelling: words[index], text: "")
                )
                commandIndices.insert(index)
            } else {
                unknownCommandIndex = index
                return
            }
            index += 1
        }
    }

    private func command(named word: String) -> CommandPath? {
        let alias = (path.words + [word]).joined(separator: " ")
        return path.children.first { $0.command.name == word }
            ?? root.tree.first { $0.command.aliases.contains(alias) }
    }

    private mutating func readParameters() {
        // Without a command, accept any command's options, so that only the missing command is
        // reported.
        let options = path.tree.flatMap(\.options)
        var positionals = path.command.positionals[...]
        var takesOptions = true
        var index = 0
        while index < words.count {
            let (word, previous) = (words[index], index > 0 ? words[index - 1] : "")
            if index == unknownCommandIndex {
                let names = path.command.subcommands.map(\.name)
                errors.append(.unknownCommand(word, previous: previous, among: names))
            } else if takesOptions && word == "--" {
                takesOptions = false
            } else if takesOptions && Self.isOption(word) {
                readOption(at: &index, among: options)
            } else if !commandIndices.contains(index) {
                if let positional = positionals.first {
                    add(positional, spelling: positional.name, word)
                    if [.one, .optional].contains(positional.count) { positionals.removeFirst() }
                } else {
                    errors.append(.unexpectedArgument(word, previous: previous))
                }
            }
            index += 1
        }
        for positional in positionals
        where [.one, .oneOrMore].contains(positional.count) && !parsed.contains(positional) {
            errors.append(.missingArgument(positional.name))
        }
        if !path.command.subcommands.isEmpty && errors.isEmpty {
            errors.append(.missingCommand(among: path.command.subcommands.map(\.name)))
        }
    }

    private mutating func readOption(at index: inout Int, among options: [ParameterSpec]) {
        let (name, attached) = split(words[index])
        guard let option = Self.find(name, before: attached ?? operand(after: index), in: options)
        else {
            let owners = root.tree.filter { Self.find(name, in: $0.command.options) != nil }
            errors.append(makeError(of: name, among: options, owners: owners))
            let other = Self.find(name, in: owners.flatMap(\.command.options))
            if attached == nil, let other, value(of: other, at: index) != nil { index += 1 }
            return
        }
        if option.form == .flag {
            if attached != nil { errors.append(.unexpectedValue(option: name)) }
            parsed.entries.append(.init(name: option.name, spelling: name, text: ""))
        } else if let attached {
            // An optional value is validated by the option's owner; `accepts` only detects it.
            add(option, spelling: name, attached, isChecked: option.form == .option)
        } else if let next = value(of: option, at: index) {
            add(option, spelling: name, next)
            index += 1
        } else if option.form == .optionalValue {
            add(option, spelling: name, "true")
        } else {
            errors.append(.missingValue(option: name, placeholder: option.placeholder))
        }
    }

    /// Describes an unknown option, preferring a typo of this command's options to another
    /// command's.
    private func makeError(
        of name: String,
        among options: [ParameterSpec],
        owners: [CommandPath]
    ) -> ArgumentError {
        // Suggest only long options, since all short options are one edit apart.
        let known = options.flatMap(\.spellings).filter { $0.hasPrefix("--") }
        let longer = Set(options.map(\.name).filter { $0.hasPrefix(name + "-") })
        if (1...5).contains(longer.count) { return .incompleteOption(name, of: longer.sorted()) }
        if owners.isEmpty || known.contains(where: { Spelling.distance(name, $0) == 1 }) {
            return .unknownOption(name, among: known)
        }
        let siblings = owners.filter { $0.words.dropLast() == path.words.dropLast() }
        return .misplacedOption(
            name,
            owners: siblings.map { $0.words.joined(separator: " ") }.sorted(),
            command: path.words.joined(separator: " ")
        )
    }

    private mutating func add(
        _ parameter: ParameterSpec,
        spelling: String,
        _ text: String,
        isChecked: Bool = true
    ) {
        guard !isChecked || parameter.accepts(text) else {
            let shown = parameter.isSecret ? nil : text
            errors.append(
                .invalidValue(name: spelling, value: shown, expected: parameter.expected)
            )
            return
        }
        parsed.entries.append(.init(name: parameter.name, spelling: spelling, text: text))
    }
}
