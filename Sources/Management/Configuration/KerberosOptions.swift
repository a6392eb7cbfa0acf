import Platform
import PrincipalMapping
import Security

/// The settings of Kerberos, each of which a listener may override.
///
/// They are checked only where a listener offers GSSAPI, since files from Kafka often have leftovers.
struct KerberosOptions: Sendable {
    var jaas: KeyPassword?
    var service: String?
    var rules: String?

    static let settings = SettingGroup(
        heading: "Kerberos",
        settings: [
            Setting(
                "gssapi.sasl.jaas.config",
                optional: \.kerberos.jaas,
                .secret("a Krb5LoginModule with keyTab and principal"),
                "The node's keytab and principal; else those of sasl.jaas.file, or the system's keytab."
            ),
            Setting(
                "sasl.kerberos.service.name",
                optional: \.kerberos.service,
                .nonEmpty("NAME", "a name such as kafka"),
                "The service whose keys are used if the JAAS configuration has no principal; else kafka."
            ),
            Setting(
                "sasl.kerberos.principal.to.local.rules",
                optional: \.kerberos.rules,
                .nonEmpty("RULE,…", "DEFAULT or RULE:[…] with commas between", form: .list),
                "How a Kerberos principal becomes a user name; else DEFAULT."
            ),
        ].map { $0.perListener() }
    )
}

/// What a listener that offers GSSAPI checks tickets with.
package struct KerberosListener {
    package let name: String
    package let identity: KerberosIdentity
    package let rules: KerberosRules

    package init(_ name: String, of whole: ServerConfiguration) throws(ConfigurationError) {
        let own = whole.forListener(name)
        self.name = name
        do {
            rules = try KerberosRules(own.kerberos.rules ?? "DEFAULT")
        } catch {
            throw ConfigurationError(
                "sasl.kerberos.principal.to.local.rules of listener \(name), \(error)"
            )
        }
        do throws(ConfigurationError) {
            let modules = try own.sasl.modules(on: name, given: own.kerberos.jaas)
            let module = modules?.first { $0.kind == .kerberos }
            guard modules == nil || module != nil else {
                throw ConfigurationError("GSSAPI needs \(LoginModule.Kind.kerberos.rawValue)")
            }
            identity = try KerberosIdentity(module, service: own.kerberos.service)
        } catch {
            throw ConfigurationError("the JAAS configuration of listener \(name): \(error.message)")
        }
    }
}

extension KerberosIdentity {
    /// A client's, from the settings of its connection.
    package init(_ value: (ConnectionKey) -> String?) {
        self.init(
            service: value(.saslService),
            principal: value(.saslUser),
            keytab: value(.saslKeytab),
            ticketCache: value(.saslTicketCache)
        )
    }

    /// Reads the options of Java's `Krb5LoginModule`.
    init(_ module: LoginModule?, service: String?) throws(ConfigurationError) {
        let named = module?["serviceName"]
        guard named == nil || service == nil || named == service else {
            throw ConfigurationError(
                "serviceName and sasl.kerberos.service.name differ; remove one"
            )
        }
        func path(_ option: String) -> String? {
            module?[option].map {
                $0.lowercased().hasPrefix("file:") ? String($0.dropFirst(5)) : $0
            }
        }
        self.init(
            service: named ?? service,
            principal: module?["principal"],
            keytab: module?["useKeyTab"]?.lowercased() == "false" ? nil : path("keyTab"),
            ticketCache: path("ticketCache")
        )
        // The other options are often unused, and files with leftovers in them must still work.
        for (option, value) in [("principal", principal), ("keyTab", keytab)] {
            guard let reference = JavaOptions.firstReference(in: (value ?? "")[...]) else {
                continue
            }
            throw ConfigurationError(
                "\(option) holds \(reference), which is not expanded; write the value itself, or"
                    + " use a JAAS file and give the property with -D in KAFKA_OPTS"
            )
        }
    }
}

extension ServerConfiguration {
    package func kerberosListeners() throws(ConfigurationError) -> [KerberosListener] {
        try listeners.filter(\.takesTickets).map { (listener) throws(ConfigurationError) in
            try KerberosListener(listener.name, of: self)
        }
    }

    /// Whether the listener names GSSAPI, or has a keytab and names no mechanisms.
    ///
    /// GSSAPI is Kafka's default. Only the node knows whether its cluster follows that default.
    package func mayTakeTickets(_ listener: ListenerSettings) -> Bool {
        if listener.takesTickets { return true }
        let own = forListener(listener.name)
        guard listener.securityProtocol.usesSASL, !own.isGiven("sasl.enabled.mechanisms"),
            let modules = try? own.sasl.modules(on: listener.name, given: own.kerberos.jaas)
        else { return false }
        return modules.first { $0.kind == .kerberos }?.usesKeytab == true
    }

    var kerberosErrors: [String] {
        do { _ = try kerberosListeners() } catch { return error.errors }
        return []
    }

    var kerberosWarnings: [String] {
        let sasl = listeners.filter(\.securityProtocol.usesSASL)
        guard !sasl.contains(where: mayTakeTickets) else {
            return sasl.filter { !$0.takesTickets && mayTakeTickets($0) }.compactMap { listener in
                do throws(ConfigurationError) {
                    _ = try KerberosListener(listener.name, of: self)
                    return nil
                } catch {
                    return "a new cluster offers GSSAPI by default, and does not start with this: "
                        + error.message
                }
            }
        }
        let hasModule = sasl.contains {
            let modules = try? forListener($0.name).sasl.modules(on: $0.name, given: nil)
            return modules?.contains { $0.kind == .kerberos } == true
        }
        let keys = unusedKeys(of: KerberosOptions.settings) { _ in false }
        let ignored = keys + (hasModule ? ["the JAAS file's Krb5LoginModule"] : [])
        guard !ignored.isEmpty else { return [] }
        return [
            "Kerberos needs a SASL listener with GSSAPI in sasl.enabled.mechanisms; ignored: "
                + ignored.joined(separator: ", ")
        ]
    }
}
