/// A program's command line, with the options that all programs have.
package struct Program: Sendable {
    /// What a command line asks for.
    package enum Request: Sendable {
        case run(ParsedArguments)
        /// Print this to standard output and exit with 0.
        case print(String)
    }

    /// Which word after an option counts as its value.
    package enum Values: Sendable {
        /// Any word that does not begin with `--`, so that a forgotten value is detected.
        case exceptOptions
        case anyWord
    }

    private enum Document: String, CaseIterable {
        case man, bash, zsh, fish, markdown
    }

    /// The version of all programs of this release.
    package static let release = "0.6.0"

    private static let help = Flag("--help", short: "-h", "Print the help of a command.")
    private static let version = Flag("--version", short: "-V", "Print the version.")
    private static let generate = Option<Document>(
        "--generate",
        .cases,
        "Print the manual page, a completion script or the reference."
    )

    let root: CommandSpec
    let version: String
    private let values: Values

    package init(
        _ spec: CommandSpec,
        version: String = Self.release,
        values: Values = .exceptOptions
    ) {
        self.values = values
        var root = spec
        root.sections.append(.init("General options", [Self.help, Self.version, Self.generate]))
        self.root = root
        self.version = version
    }

    /// Reads `words`, which do not include the program's name.
    package func parse(_ words: [String]) throws(UsageError) -> Request {
        let (request, errors, command) = read(words)
        if let reason = errors.first { throw UsageError(reason: reason, command: command) }
        return request
    }

    /// Like ``parse(_:)``, but returns all errors; a request for help takes precedence over them.
    package func read(
        _ words: [String]
    ) -> (request: Request, errors: [ArgumentError], command: String) {
        let parser = ArgumentParser(root, words, values: values)
        let name = parser.path.fullName
        if parser.parsed[Self.help] { return (.print(HelpPage(parser.path).text), [], name) }
        if parser.parsed[Self.version] { return (.print("\(root.name) \(version)\n"), [], name) }
        if let document = parser.parsed[Self.generate] {
            return (.print(text(of: document)), [], name)
        }
        return (.run(parser.parsed), parser.errors, name)
    }

    private func text(of document: Document) -> String {
        switch document {
        case .man: Reference(self).manualPage
        case .markdown: Reference(self).markdown
        case .bash: CompletionScript(self).bash
        case .zsh: CompletionScript(self).zsh
        case .fish: CompletionScript(self).fish
        }
    }
}
