/// Something a command takes: an ``Option``, a ``Flag`` or a ``Positional``.
package protocol Parameter: Sendable {
    var spec: ParameterSpec { get }
}

/// A parameter without the type of its value, as the parser and the generators see it.
package struct ParameterSpec: Parameter {
    package enum Form: Sendable, Equatable {
        case flag
        case option
        /// An option that means `true` without a value, and takes the next word only if it is
        /// valid.
        case optionalValue
        case positional(Count)
    }

    /// How many words a positional parameter takes.
    package enum Count: Sendable {
        case one, optional, oneOrMore, any
    }

    /// A flag's short spelling that stands for an option if a recognized value follows it.
    package struct SharedAlias: Sendable {
        let name: String
        let recognizes: @Sendable (String) -> Bool

        package init(_ name: String, before recognizes: @escaping @Sendable (String) -> Bool) {
            self.name = name
            self.recognizes = recognizes
        }
    }

    /// `--name`, or the placeholder of a positional parameter.
    package let name: String
    package var form: Form
    /// Other spellings that help shows, such as `-n`.
    package var aliases: [String] = []
    /// Spellings that help leaves out.
    package var hiddenAliases: [String] = []
    package var sharedAlias: SharedAlias?
    package var placeholder = ""
    package var help: String
    package var expected = ""
    package var completion = Completion.none
    /// Whether errors leave its value out.
    package var isSecret = false
    package var accepts: @Sendable (String) -> Bool = { _ in true }

    package init(_ name: String, _ form: Form, _ help: String) {
        self.name = name
        self.form = form
        self.help = help
    }

    init<Value>(_ name: String, _ form: Form, _ kind: ValueKind<Value>, _ help: String) {
        self.init(name, form, help)
        (placeholder, expected, completion) = (kind.placeholder, kind.expected, kind.completion)
        accepts = { kind.parse($0) != nil }
    }

    package var spec: ParameterSpec { self }

    var spellings: [String] { [name] + aliases + hiddenAliases }

    /// Whether ``spellings`` has this word; a server asks it of hundreds of settings.
    func isSpelled(_ word: String) -> Bool {
        name == word || aliases.contains(word) || hiddenAliases.contains(word)
    }

    var count: Count? {
        if case .positional(let count) = form { count } else { nil }
    }
}

/// `--name VALUE` or `--name=VALUE`; it may be repeated.
///
/// By convention the help ends with the default in brackets: `Partitions [1].`
package struct Option<Value: Sendable>: Parameter {
    package private(set) var spec: ParameterSpec
    let kind: ValueKind<Value>

    package init(
        _ name: String,
        short: String? = nil,
        hiddenAliases: [String] = [],
        sharedAlias: ParameterSpec.SharedAlias? = nil,
        _ kind: ValueKind<Value>,
        isSecret: Bool = false,
        _ help: String
    ) {
        self.kind = kind
        spec = ParameterSpec(name, .option, kind, help)
        spec.aliases = short.map { [$0] } ?? []
        spec.hiddenAliases = hiddenAliases
        spec.sharedAlias = sharedAlias
        spec.isSecret = isSecret
    }
}

/// `--name`, without a value.
package struct Flag: Parameter {
    package private(set) var spec: ParameterSpec

    package init(_ name: String, short: String? = nil, hiddenAliases: [String] = [], _ help: String)
    {
        spec = ParameterSpec(name, .flag, help)
        spec.aliases = short.map { [$0] } ?? []
        spec.hiddenAliases = hiddenAliases
    }
}

/// An argument that is not an option, named by the placeholder of its kind.
///
/// A command's last positional argument may take several words.
package struct Positional<Value: Sendable>: Parameter {
    package let spec: ParameterSpec
    let kind: ValueKind<Value>

    package init(_ kind: ValueKind<Value>, count: ParameterSpec.Count = .one, _ help: String) {
        self.kind = kind
        spec = ParameterSpec(kind.placeholder, .positional(count), kind, help)
    }
}
