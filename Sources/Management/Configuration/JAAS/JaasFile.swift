import Platform

/// The file of `sasl.jaas.file`, which Kafka takes from an option of the JVM.
struct JaasFile: Sendable {
    private static let option = "-Djava.security.auth.login.config="

    let path: String
    /// An error is reported only if a listener needs the file.
    private var sections: Result<[String: [LoginModule]], ConfigurationError> = .success([:])

    init(path: String) { self.path = path }

    /// The file that the variables of Kafka's start scripts name, and the variable.
    static func named(in environment: [String: String]) -> (file: JaasFile, variable: String)? {
        for variable in ["EXTRA_ARGS", "KAFKA_OPTS"] {
            let words = environment[variable]?.unquoted.split(whereSeparator: \.isWhitespace)
            guard let word = words?.last(where: { $0.hasPrefix(option) }) else { continue }
            // Java also takes a second = and a URL.
            let path = word.dropFirst(option.count).drop { $0 == "=" }.unquoted
            let scheme = ["file://", "file:"].first(where: path.hasPrefix) ?? ""
            return (JaasFile(path: String(path.dropFirst(scheme.count))), variable)
        }
        return nil
    }

    mutating func load(_ readFile: (String) throws(ConfigurationError) -> String) {
        do {
            sections = .success(try JaasParser.sections(in: readFile(path)))
        } catch {
            sections = .failure(error)
        }
    }

    /// The modules of the first of these sections that has any.
    func modules(of names: String...) throws(ConfigurationError) -> [LoginModule]? {
        let sections = try sections.get()
        return names.compactMap { sections[$0] }.first { !$0.isEmpty }
    }
}
