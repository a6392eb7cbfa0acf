import Platform

/// The file of `sasl.jaas.file`, which Kafka takes from an option of the JVM.
struct JaasFile: Sendable {
    let path: String
    /// An error is reported only if a listener needs the file.
    private var sections: Result<[String: [LoginModule]], ConfigurationError> = .success([:])

    init(path: String) { self.path = path }

    /// The file that the variables of Kafka's start scripts name, and the variable.
    static func named(in environment: [String: String]) -> (file: JaasFile, variable: String)? {
        JavaOptions.file("java.security.auth.login.config", in: environment).map {
            (JaasFile(path: $0.path), $0.variable)
        }
    }

    /// `environment` has the Java properties that the file may refer to.
    mutating func load(
        in environment: [String: String],
        _ readFile: (String) throws(ConfigurationError) -> String
    ) {
        do {
            let written = try JaasParser.sections(in: readFile(path))
            sections = .success(
                written.mapValues { $0.map { $0.expandingProperties(of: environment) } }
            )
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
