import Security

/// One entry of a JAAS configuration.
struct LoginModule: Sendable {
    /// Kafka's own modules.
    enum Kind: String {
        case plain = "org.apache.kafka.common.security.plain.PlainLoginModule"
        case scram = "org.apache.kafka.common.security.scram.ScramLoginModule"
        case oauthBearer = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
        case kerberos = "com.sun.security.auth.module.Krb5LoginModule"
    }

    /// `nil` for a custom class.
    let kind: Kind?
    private var options: [[UInt8]: KeyPassword] = [:]

    init(className: String) { kind = Kind(rawValue: className) }

    mutating func set(_ name: String, to value: String) {
        options[Array(name.utf8)] = KeyPassword(value)
    }

    subscript(name: String) -> String? { options[Array(name.utf8)]?.text }

    /// The options that name a Kerberos identity; none is a secret.
    private static let kerberosOptions = ["principal", "keyTab", "ticketCache", "serviceName"]

    /// Whether it is Kerberos's module, and takes its keys from a keytab.
    var usesKeytab: Bool {
        kind == .kerberos
            && (self["useKeyTab"].map { $0.lowercased() == "true" } ?? (self["keyTab"] != nil))
    }

    /// The module with Java's properties in the options that name a Kerberos identity.
    func expandingProperties(of environment: [String: String]) -> LoginModule {
        guard kind == .kerberos else { return self }
        var module = self
        for name in Self.kerberosOptions {
            guard let value = self[name] else { continue }
            module.set(name, to: JavaOptions.expanding(value, in: environment))
        }
        return module
    }

    /// The options whose names have the prefix, keyed by the rest of their names.
    func options(after prefix: String) -> [String: String] {
        var found: [String: String] = [:]
        for (name, value) in options where name.starts(with: prefix.utf8) {
            found[String(decoding: name.dropFirst(prefix.utf8.count), as: UTF8.self)] = value.text
        }
        return found
    }

    /// The `user_NAME` options; as in Kafka, the first module that has a name decides.
    static func plainUsers(of modules: [LoginModule]) throws(ConfigurationError) -> PlainUsers {
        guard modules.allSatisfy({ $0.kind != nil }) else {
            throw ConfigurationError(
                "a custom login module is not supported; use \(Kind.plain.rawValue)"
            )
        }
        let prefix = "user_".utf8
        var users = PlainUsers()
        for module in modules.reversed() where module.kind == .plain {
            for (name, password) in module.options where name.starts(with: prefix) {
                // Java would expand the reference. Taken literally, it would be a password that
                // others can guess.
                guard !password.text.contains("${") || !password.text.contains("}") else {
                    throw ConfigurationError(
                        "a password holds ${…}, which is not expanded; write the password itself"
                    )
                }
                users.passwords[Array(name.dropFirst(prefix.count))] = password
            }
        }
        return users
    }
}
