/// Removes secrets from a configuration.
///
/// Brokers hide the values that they know to be secret. This type does not rely on that, since
/// Kafka's plugins have keys of their own.
enum Redaction {
    static let mark = "[redacted]"

    private static let words = ["password", "secret", "token", "jaas", "credential", "access.key"]
    /// A path, a time or a switch is never a secret, whatever the rest of its key.
    private static let harmlessEndings = [".file", ".location", ".ms", ".enable", ".required"]

    static func value(_ value: String, of key: String) -> String {
        let key = key.lowercased()
        let isSecret =
            words.contains { key.contains($0) } || key.hasSuffix(".key")
            || key.hasSuffix("user.info")
        if isSecret, !value.isEmpty, !harmlessEndings.contains(where: key.hasSuffix) { return mark }
        // A URL may have a login before its host, or a token in its query.
        guard let scheme = value.firstRange(of: "://") else { return value }
        var rest = String(value[scheme.upperBound...])
        if let query = rest.firstIndex(of: "?") { rest = rest[...query] + mark }
        if let login = rest.lastIndex(of: "@") { rest = mark + rest[login...] }
        return value[..<scheme.upperBound] + rest
    }
}
