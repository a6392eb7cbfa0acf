import Security

/// A value that applies to one listener only: `listener.name.<name>.<key>`.
struct ListenerOverride: Sendable {
    private static let prefix = "listener.name."

    /// In upper case.
    let listener: String
    /// The setting that it overrides.
    let base: Setting
    let apply: @Sendable (inout ServerConfiguration) -> Void

    var key: String { Self.key(listener, base) }

    static func key(_ listener: String, _ base: Setting) -> String {
        "\(prefix)\(listener.lowercased()).\(base.key)"
    }

    /// The setting that a key with a listener's prefix stands for.
    static func setting(named key: String) -> Setting? {
        guard key.hasPrefix(prefix) else { return nil }
        let parts = key.dropFirst(prefix.count).split(separator: ".", maxSplits: 1)
        guard parts.count == 2, let listener = ListenerAddress.name(parts[0]) else { return nil }
        return spellings.first { $0.name == parts[1] }.map { Setting($0.base, for: listener) }
    }

    /// The setting that a variable with a listener's prefix stands for, after `CHRONIK_` or
    /// `KAFKA_`.
    ///
    /// Kafka's images write an underscore of the name as two, and a hyphen as three.
    static func setting(ofVariable variable: Substring) -> Setting? {
        let prefix = spelledAsVariable(prefix) + "_"
        guard variable.hasPrefix(prefix) else { return nil }
        let rest = variable.dropFirst(prefix.count)
        for (name, base) in spellings where rest.hasSuffix("_" + spelledAsVariable(name)) {
            let written = rest.dropLast(name.count + 1).split(separator: "___").joined(
                separator: "-"
            )
            let listener = ListenerAddress.name(
                written.split(separator: "__").joined(separator: "_")
            )
            return listener.map { Setting(base, for: $0) }
        }
        return nil
    }

    private static func spelledAsVariable(_ name: String) -> String {
        name.uppercased().split(separator: ".").joined(separator: "_")
    }

    /// Sorted longest first, since one name may end in another.
    private static let spellings: [(name: String, base: Setting)] = ServerSettings.all
        .filter(\.isPerListener)
        .flatMap { base -> [(name: String, base: Setting)] in
            // Kafka also accepts a mechanism's keys with the mechanism's name as a prefix.
            let prefixed = [("sasl.oauthbearer.", "oauthbearer."), ("sasl.kerberos.", "gssapi.")]
                .filter { base.key.hasPrefix($0.0) }.map { $0.1 + base.key }
            return ([base.key] + base.aliases + prefixed).map { (name: $0, base: base) }
        }
        .sorted { $0.name.count > $1.name.count }
}

extension ServerConfiguration {
    /// The configuration for one listener, with its `listener.name.<name>.` values applied.
    package func forListener(_ name: String) -> ServerConfiguration {
        var configuration = self
        for override in listenerOverrides where override.listener == name {
            override.apply(&configuration)
            configuration.origins[override.base.key] = origins[override.key]
        }
        return configuration
    }

    /// The overrides that were given, as settings.
    package var overridingSettings: [Setting] {
        listenerOverrides.map { Setting($0.base, for: $0.listener) }
    }

    /// The keys whose values are not the defaults; the file that `--config-check` prints repeats
    /// every default.
    var changedKeys: [String] { changedKeys(among: ServerSettings.all + overridingSettings) }

    private func changedKeys(among settings: [Setting]) -> [String] {
        settings.filter { $0.text(self) != $0.defaultText }.map(\.key)
    }

    /// The keys of `group` that are set, and reach no listener whose protocol `uses` them.
    func unusedKeys(of group: SettingGroup, uses: (SecurityProtocol) -> Bool) -> [String] {
        let (keys, all) = (group.settings.map(\.key), listeners)
        let others = all.filter { !uses($0.securityProtocol) }.map(\.name)
        let ofListeners =
            listenerOverrides
            .filter { others.contains($0.listener) && keys.contains($0.base.key) }.map(\.key)
        return (others.count == all.count ? changedKeys(among: group.settings) : []) + ofListeners
    }
}
