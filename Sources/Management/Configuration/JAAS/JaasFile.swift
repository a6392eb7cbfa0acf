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
