import S3

/// Keeps secrets out of messages that quote what was written.
enum Redaction {
    private static let secretWords = [
        "pass", "secret", "jaas", "key", "token", "credential", "auth",
    ]

    /// Guesses from a name that is not a known setting, such as a misspelled one or one of Kafka's.
    static func suggestsSecret(_ name: some StringProtocol) -> Bool {
        let name = name.lowercased()
        return secretWords.contains { name.contains($0) }
    }

    /// Whether it looks like a URL with a password, or with a signature in its query.
    static func isURLWithSecret(_ value: some StringProtocol) -> Bool {
        value.contains("://") && value.contains(where: "@?".contains)
    }

    /// `value`, if it is safe to print beside the unknown `name`.
    static func shown(_ value: some StringProtocol, after name: some StringProtocol) -> String {
        suggestsSecret(name) || isURLWithSecret(value) ? Secret.placeholder : String(value)
    }
}

extension Assignment {
    /// The value in quotes, if it is safe to print.
    var quotedValue: String {
        let isURL = setting.placeholder == "URL" && value.contains(where: "@?".contains)
        return setting.isSecret || isURL ? Secret.placeholder : "'\(value)'"
    }
}
