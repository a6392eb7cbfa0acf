import Glibc
import Platform

/// The system properties that the variables of Kafka's start scripts give the JVM.
package enum JavaOptions {
    /// A property's value, and the variable that has it.
    static func property(
        _ property: String,
        in environment: [String: String]
    ) -> (value: String, variable: String)? {
        let option = "-D\(property)="
        for variable in ["EXTRA_ARGS", "KAFKA_OPTS"] {
            let words = environment[variable]?.unquoted.split(whereSeparator: \.isWhitespace)
            guard let word = words?.last(where: { $0.hasPrefix(option) }) else { continue }
            return (word.dropFirst(option.count).unquoted, variable)
        }
        return nil
    }

    /// The file that a property names, and the variable that has it.
    static func file(
        _ name: String,
        in environment: [String: String]
    ) -> (path: String, variable: String)? {
        guard let (value, variable) = property(name, in: environment) else { return nil }
        // Java also takes a second = and a URL.
        let path = value.drop { $0 == "=" }.unquoted
        let scheme = ["file://", "file:"].first(where: path.hasPrefix) ?? ""
        return (String(path.dropFirst(scheme.count)), variable)
    }

    /// The realm that replaces `default_realm` of krb5.conf in Java.
    package static func kerberosRealm(in environment: [String: String]) -> String? {
        let realm = property("java.security.krb5.realm", in: environment)?.value
        return realm == "" ? nil : realm
    }

    /// Replaces each `${name}` as Java does in a JAAS file; one without a value stays.
    static func expanding(_ text: String, in environment: [String: String]) -> String {
        let builtIn: [String: String?] = [
            "/": "/", "file.separator": "/", "user.home": environment["HOME"],
        ]
        var (expanded, rest) = ("", text[...])
        while let reference = firstReference(in: rest) {
            let name = String(reference.dropFirst(2).dropLast())
            let value = property(name, in: environment)?.value ?? builtIn[name] ?? nil
            expanded += rest[..<reference.startIndex]
            expanded += value ?? String(reference)
            rest = rest[reference.endIndex...]
        }
        return expanded + String(rest)
    }

    /// The first `${name}`, with its marks.
    static func firstReference(in text: Substring) -> Substring? {
        guard let start = text.indices.first(where: { text[$0...].hasPrefix("${") }),
            let end = text[start...].firstIndex(of: "}")
        else { return nil }
        return text[start...end]
    }

    /// Gives the Kerberos library Java's krb5.conf, unless `KRB5_CONFIG` names one.
    ///
    /// It changes the environment, so call it before a second thread starts.
    package static func adoptKerberosConfiguration() {
        let environment = ProcessEnvironment.variables()
        guard let path = file("java.security.krb5.conf", in: environment)?.path else { return }
        setenv("KRB5_CONFIG", path, 0)
    }
}
