import Glibc
import Platform

/// The system properties that the variables of Kafka's start scripts give the JVM.
package enum JavaOptions {
    /// The file that a property names, and the variable that has it.
    static func file(
        _ property: String,
        in environment: [String: String]
    ) -> (path: String, variable: String)? {
        let option = "-D\(property)="
        for variable in ["EXTRA_ARGS", "KAFKA_OPTS"] {
            let words = environment[variable]?.unquoted.split(whereSeparator: \.isWhitespace)
            guard let word = words?.last(where: { $0.hasPrefix(option) }) else { continue }
            // Java also takes a second = and a URL.
            let path = word.dropFirst(option.count).drop { $0 == "=" }.unquoted
            let scheme = ["file://", "file:"].first(where: path.hasPrefix) ?? ""
            return (String(path.dropFirst(scheme.count)), variable)
        }
        return nil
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
