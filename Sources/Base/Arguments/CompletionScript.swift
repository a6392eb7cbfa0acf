/// Completion for bash, zsh and fish.
///
/// Each script finds the command by extending the program's name with every word that gives a
/// known command, and then offers that command's subcommands, options or values.
struct CompletionScript {
    private let name: String
    private let paths: [CommandPath]

    init(_ program: Program) {
        name = program.root.name
        paths = CommandPath(commands: [program.root]).tree
    }

    private var function: String { "_" + name.escaping(["-": "_"]) }

    private var commandPatterns: [String] { paths.dropFirst().map { Self.quoted($0.fullName) } }

    var bash: String {
        let cases = shellCases(
            words: { "words=\(Self.quoted($0.joined(separator: " ")))" },
            path: "compopt -o default 2>/dev/null",
            offers: { "words=\(Self.quoted($0.map(\.word).joined(separator: " ")))" }
        )
        return """
            # bash completion for \(name)
            \(function)() {
                local word at=\(name) words='' current=${COMP_WORDS[COMP_CWORD]}
                local previous=${COMP_WORDS[COMP_CWORD - 1]}
                for word in "${COMP_WORDS[@]:1:COMP_CWORD - 1}"; do
                    case "$at $word" in \(commandPatterns.joined(separator: " | "))) at="$at $word" ;; esac
                done
                # bash splits --name=value at the sign.
                if [[ $current == = ]]; then
                    current=''
                elif [[ $previous == = ]]; then
                    previous=${COMP_WORDS[COMP_CWORD - 2]}
                fi
            \(cases)
                mapfile -t COMPREPLY < <(compgen -W "$words" -- "$current")
            }
            complete -F \(function) \(name)

            """
    }

    var zsh: String {
        let cases = shellCases(
            words: { "offers=(\($0.map(Self.quoted).joined(separator: " ")))" },
            path: "_files; return",
            offers: { offers in
                let items = offers.map { Self.quoted("\($0.word):\(Self.brief($0.help))") }
                return "offers=(\(items.joined(separator: " ")))"
            }
        )
        return """
            #compdef \(name)
            \(function)() {
                local word at=\(name) current=$words[CURRENT] previous=$words[CURRENT-1]
                local -a offers
                for word in "${(@)words[2,CURRENT-1]}"; do
                    case "$at $word" in \(commandPatterns.joined(separator: " | "))) at="$at $word" ;; esac
                done
            \(cases)
                _describe \(name) offers
            }
            if [[ $zsh_eval_context[-1] == loadautofunc ]]; then
                \(function) "$@"
            else
                compdef \(function) \(name)
            fi

            """
    }

    /// The `case` statement that bash and zsh share; they differ in how they offer completions.
    private func shellCases(
        words: ([String]) -> String,
        path: String,
        offers: ([(word: String, help: String)]) -> String
    ) -> String {
        var lines = ["    case $at in"]
        for command in paths {
            let options = command.listedOptions
            lines += [
                "    \(Self.quoted(command.fullName)))", "        case $previous:$current in",
            ]
            for option in options where option.form == .option {
                let action =
                    switch option.completion {
                    case .none: "return"
                    case .words(let choices): words(choices)
                    case .path: path
                    }
                let patterns = option.spellings.map { "\($0):*" }.joined(separator: " | ")
                lines.append("        \(patterns)) \(action) ;;")
            }
            lines.append("        *:-*) \(offers(options.map { ($0.name, $0.help) })) ;;")
            let operand =
                switch command.command.positionals.first?.completion {
                case .words(let choices): words(choices)
                case .path: path
                default: offers(command.command.subcommands.map { ($0.name, $0.summary) })
                }
            lines += ["        *) \(operand) ;;", "        esac", "        ;;"]
        }
        return (lines + ["    esac"]).joined(separator: "\n")
    }

    var fish: String {
        var text = """
            # fish completion for \(name)
            function \(function)_at
                set -l at \(name)
                for word in (commandline -opc)[2..]
                    if contains -- "$at $word" \(commandPatterns.joined(separator: " "))
                        set at "$at $word"
                    end
                end
                test "$at" = "$argv"
            end
            complete -c \(name) -f

            """
        let quoted = { (text: String) in "'\(text.escaping(["'": "\\'", "\\": "\\\\"]))'" }
        let values = { (completion: Completion) in
            switch completion {
            case .none: " -f"
            case .words(let words): " -f -a \(quoted(words.joined(separator: " ")))"
            case .path: " -F"
            }
        }
        for path in paths {
            let start = "complete -c \(name) -n '\(function)_at \(path.fullName)'"
            for child in path.command.subcommands {
                text += "\(start) -a \(child.name) -d \(quoted(Self.brief(child.summary)))\n"
            }
            for positional in path.command.positionals where positional.completion != .none {
                text += "\(start)\(values(positional.completion))\n"
            }
            for option in path.listedOptions {
                let names = ([option.name] + option.aliases).map {
                    $0.hasPrefix("--") ? " -l \($0.dropFirst(2))" : " -s \($0.dropFirst())"
                }
                let value = option.form == .option ? " -r" + values(option.completion) : ""
                text += "\(start)\(names.joined())\(value) -d \(quoted(Self.brief(option.help)))\n"
            }
        }
        return text
    }

    /// The first sentence.
    private static func brief(_ help: String) -> String {
        String(help.escaping(["\n": " "]).split(separator: ". ").first ?? "")
    }

    private static func quoted(_ text: String) -> String { "'\(text.escaping(["'": "'\\''"]))'" }
}

extension CommandPath {
    /// The options that help lists, each name once.
    fileprivate var listedOptions: [ParameterSpec] {
        var seen: Set<String> = []
        let options = commands.reversed().flatMap { command -> [ParameterSpec] in
            let listed = command.sections.filter { !$0.isHidden }
            return command.ownOptions + listed.flatMap(\.parameters)
        }
        return options.filter { seen.insert($0.name).inserted }
    }
}
