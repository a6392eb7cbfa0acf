import S3
import Security

/// One setting: its key, its type, its help and the property that holds its value.
///
/// The parsers of files, environment and command line, the help and the reference all use these
/// declarations. The default is the property's value in a new ``ServerConfiguration``.
package struct Setting: Sendable {
    package let key: String
    /// Other keys, such as Kafka's where it differs from ours.
    package let aliases: [String]
    package let option: String
    /// Command-line options that set it besides ``option``.
    package let otherOptions: [String]
    package let placeholder: String
    package let allowed: String
    package let help: String
    let form: ValueForm
    /// Whether the option alone, without a value, means `true`.
    package let isFlag: Bool
    /// Whether its value is never shown; its text is a placeholder.
    package let isSecret: Bool
    /// The value as text, or `nil` when it has none.
    package let text: @Sendable (ServerConfiguration) -> String?
    /// The value as text with bare numbers, as Kafka's tools write them.
    package let plainText: @Sendable (ServerConfiguration) -> String?
    /// Sets the value; false when the text is not allowed.
    let set: @Sendable (inout ServerConfiguration, String) -> Bool
    /// Whether `listener.name.<name>.` before its key sets it for one listener.
    private(set) var isPerListener = false

    init<Value: Sendable>(
        _ key: String,
        _ path: any WritableKeyPath<ServerConfiguration, Value> & Sendable,
        _ type: ValueType<Value>,
        aliases: [String] = [],
        otherOptions: [String] = [],
        _ help: String
    ) {
        self.init(
            key,
            type,
            aliases,
            otherOptions,
            help,
            get: { $0[keyPath: path] },
            set: { $0[keyPath: path] = $1 }
        )
    }

    /// A setting that has no value unless one is given.
    init<Value: Sendable>(
        _ key: String,
        optional path: any WritableKeyPath<ServerConfiguration, Value?> & Sendable,
        _ type: ValueType<Value>,
        aliases: [String] = [],
        otherOptions: [String] = [],
        _ help: String
    ) {
        self.init(
            key,
            type,
            aliases,
            otherOptions,
            help,
            get: { $0[keyPath: path] },
            set: { $0[keyPath: path] = $1 }
        )
    }

    private init<Value: Sendable>(
        _ key: String,
        _ type: ValueType<Value>,
        _ aliases: [String],
        _ otherOptions: [String],
        _ help: String,
        get: @escaping @Sendable (ServerConfiguration) -> Value?,
        set: @escaping @Sendable (inout ServerConfiguration, Value) -> Void
    ) {
        self.key = key
        option = Self.option(of: key)
        self.aliases = aliases
        self.otherOptions = otherOptions
        self.help = help
        placeholder = type.placeholder
        allowed = type.allowed
        form = type.form
        isFlag = Value.self == Bool.self
        isSecret = Value.self == Secret.self || Value.self == KeyPassword.self
        text = { get($0).map(type.text) }
        plainText = { get($0).map(type.plain) }
        self.set = { configuration, text in
            guard let value = type.parse(text) else { return false }
            set(&configuration, value)
            return true
        }
    }

    /// `base` for one listener.
    init(_ base: Setting, for listener: String) {
        key = ListenerOverride.key(listener, base)
        option = Self.option(of: key)
        (aliases, otherOptions) = ([], [])
        (placeholder, allowed, help) = (base.placeholder, base.allowed, base.help)
        (form, isFlag, isSecret) = (base.form, base.isFlag, base.isSecret)
        text = { base.text($0.forListener(listener)) }
        plainText = { base.plainText($0.forListener(listener)) }
        set = { configuration, text in
            var trial = configuration
            guard base.set(&trial, text) else { return false }
            let override = ListenerOverride(listener: listener, base: base) {
                _ = base.set(&$0, text)
            }
            configuration.listenerOverrides.removeAll { $0.key == override.key }
            configuration.listenerOverrides.append(override)
            return true
        }
    }

    /// The same setting, which each listener may override.
    func perListener() -> Setting {
        var setting = self
        setting.isPerListener = true
        return setting
    }

    package var environmentName: String { Self.environmentName(of: key) }

    static func option(of name: String) -> String {
        "--" + name.split { $0 == "." || $0 == "_" }.joined(separator: "-")
    }

    static func environmentName(of name: String) -> String {
        "CHRONIK_" + name.uppercased().split(separator: ".").joined(separator: "_")
    }

    package var defaultText: String? { text(Self.defaults) }

    private static let defaults = ServerConfiguration()
}

/// Settings that belong together, under a heading.
package struct SettingGroup: Sendable {
    /// Whether every server accepts the settings, or only a node of a cluster.
    package enum Scope: Sendable { case server, cluster }

    package let heading: String
    package let scope: Scope
    package let settings: [Setting]

    init(heading: String, scope: Scope = .server, settings: [Setting]) {
        self.heading = heading
        self.scope = scope
        self.settings = settings
    }
}
