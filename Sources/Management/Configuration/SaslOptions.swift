import Platform
import Security

/// The settings of SASL, each of which a listener may override.
struct SaslOptions: Sendable {
    /// Any names are accepted here and checked only where a listener uses them, so that a Kafka
    /// file which names a custom mechanism beside plaintext listeners starts.
    var mechanisms = SaslSettings().mechanisms.map(\.rawValue)
    var maxSessionMilliseconds = SaslSettings().maxSessionMilliseconds
    var maxReceiveBytes = SaslSettings().maxReceiveBytes
    var failureDelayMilliseconds = SaslSettings().failureDelayMilliseconds
    var timeoutMilliseconds = SaslSettings().timeoutMilliseconds
    var plainJaas: KeyPassword?
    var jaasFile: JaasFile?

    var jaasPath: String? {
        get { jaasFile?.path }
        set { jaasFile = newValue.map(JaasFile.init(path:)) }
    }

    static let settings = SettingGroup(
        heading: "SASL",
        settings: [
            Setting(
                "sasl.enabled.mechanisms",
                \.sasl.mechanisms,
                mechanismNames,
                "Mechanisms that clients of SASL listeners may use; unset, a new cluster with a keytab also offers GSSAPI."
            ),
            Setting(
                "connections.max.reauth.ms",
                \.sasl.maxSessionMilliseconds,
                .duration(.milliseconds, 0...Int.max),
                "Time after which a client must authenticate again; with 0 only a token's expiry ends a session."
            ),
            Setting(
                "sasl.server.max.receive.size",
                \.sasl.maxReceiveBytes,
                .bytes(1...Int(Int32.max)),
                "Largest request with a bearer token or a Kerberos ticket; unset, a ticket may have 96 KiB. Other requests before authentication may have 8 KiB."
            ),
            Setting(
                "connection.failed.authentication.delay.ms",
                \.sasl.failureDelayMilliseconds,
                .duration(.milliseconds, 0...Int(Int32.max)),
                "Delay before a client learns that its authentication failed."
            ),
            Setting(
                "sasl.authentication.timeout.ms",
                \.sasl.timeoutMilliseconds,
                .duration(.milliseconds, 1...Int(Int32.max)),
                "Time that a client has to authenticate before its connection is closed; its wait for the node does not count."
            ),
            Setting(
                "plain.sasl.jaas.config",
                optional: \.sasl.plainJaas,
                .secret("a PlainLoginModule with user_NAME options"),
                "The users of PLAIN, in place of the stored ones."
            ),
        ].map { $0.perListener() } + [
            Setting(
                "sasl.jaas.file",
                optional: \.sasl.jaasPath,
                .path("FILE", "a file"),
                "JAAS file whose KafkaServer section has those users, or the keytab; else java.security.auth.login.config in KAFKA_OPTS."
            )
        ]
    )

    private static let supported = SaslMechanism.allCases.map(\.rawValue).joined(separator: ", ")

    private static let mechanismNames = ValueType<[String]>(
        placeholder: "NAME,…",
        allowed: "some of \(supported)",
        parse: { text in
            var names: [String] = []
            for name in text.listItems.map({ $0.uppercased() }) where !names.contains(name) {
                guard name.allSatisfy({ $0.isLetter || $0.isNumber || "-_".contains($0) }) else {
                    return nil
                }
                names.append(name)
            }
            return names.isEmpty ? nil : names
        },
        text: { $0.joined(separator: ",") },
        form: .list
    )

    /// `nil` where the listener has no JAAS configuration, or does not offer PLAIN.
    private func plainUsers(on listener: String) throws(ConfigurationError) -> PlainUsers? {
        guard mechanisms.contains(SaslMechanism.plain.rawValue) else { return nil }
        return try modules(on: listener, given: plainJaas).map(LoginModule.plainUsers)
    }

    /// The module of a mechanism's own setting, or else those of the JAAS file; `nil` without both.
    func modules(
        on listener: String,
        given: KeyPassword?
    ) throws(ConfigurationError) -> [LoginModule]? {
        if let given { return [try JaasParser.module(in: given.text)] }
        guard let jaasFile else { return nil }
        let own = listener.lowercased() + ".KafkaServer"
        guard let modules = try jaasFile.modules(of: own, "KafkaServer") else {
            throw ConfigurationError("expected a section KafkaServer or \(own)")
        }
        return modules
    }

    func resolved(on listener: String) -> SaslSettings {
        var settings = SaslSettings()
        do { settings.plainUsers = try plainUsers(on: listener) } catch {
            settings.plainUsers = PlainUsers()
        }
        settings.mechanisms = mechanisms.compactMap(SaslMechanism.init(rawValue:))
        settings.maxSessionMilliseconds = maxSessionMilliseconds
        settings.maxReceiveBytes = maxReceiveBytes
        settings.failureDelayMilliseconds = failureDelayMilliseconds
        settings.timeoutMilliseconds = timeoutMilliseconds
        return settings
    }

    fileprivate func errors(on listener: String, validatesTokens: Bool) -> [String] {
        var errors: [String] = []
        do {
            _ = try plainUsers(on: listener)
        } catch {
            let source =
                plainJaas == nil ? "the JAAS file \(jaasPath ?? "")" : "plain.sasl.jaas.config"
            errors.append("\(source) of listener \(listener): \(error.message)")
        }
        let resolved = resolved(on: listener)
        let subject = "sasl.enabled.mechanisms of listener \(listener)"
        if resolved.mechanisms.count < mechanisms.count {
            errors.append(
                "\(subject) is '\(mechanisms.joined(separator: ","))'; expected some of "
                    + Self.supported
            )
        }
        if resolved.mechanisms.contains(.oauthBearer), !validatesTokens {
            errors.append(
                "\(subject) has OAUTHBEARER; that needs sasl.oauthbearer.jwks.endpoint.url"
            )
        }
        if failureDelayMilliseconds >= timeoutMilliseconds {
            errors.append(
                "connection.failed.authentication.delay.ms of listener \(listener) is "
                    + "\(failureDelayMilliseconds); expected less than "
                    + "sasl.authentication.timeout.ms, which is \(timeoutMilliseconds)"
            )
        }
        return errors
    }
}

extension ServerConfiguration {
    var saslErrors: [String] {
        listeners.filter(\.securityProtocol.usesSASL).flatMap {
            let own = forListener($0.name)
            return own.sasl.errors(on: $0.name, validatesTokens: own.oidc.keySet != nil)
        }
    }

    /// The JAAS users who may log in on the admin port.
    ///
    /// That port must not let a user bypass the certificate or local access that a listener requires.
    package var adminPlainUsers: [PlainUsers] {
        guard adminTakesPasswords else { return [] }
        return listeners.filter(lendsPlainUsers).compactMap(\.sasl.plainUsers)
    }

    func lendsPlainUsers(_ listener: ListenerSettings) -> Bool {
        listener.sasl.plainUsers != nil && listener.takesPasswordAlone
            && adminAddress.isNoMoreExposed(than: listener)
    }

    var saslWarnings: [String] { unusedSaslWarnings + exposedCredentialWarnings + jaasWarnings }

    private var jaasWarnings: [String] {
        listeners.filter(\.securityProtocol.usesSASL).compactMap {
            if $0.sasl.plainUsers?.passwords.isEmpty == true {
                return "nobody can log in with PLAIN on listener \($0.name); add user_NAME options "
                    + "to a PlainLoginModule in its JAAS configuration"
            }
            let own = forListener($0.name).sasl
            let isUnused = own.plainJaas != nil || own.jaasFile != nil && !mayTakeTickets($0)
            guard $0.sasl.plainUsers == nil, isUnused else {
                return nil
            }
            return "listener \($0.name) does not offer PLAIN, so its JAAS configuration is ignored"
        }
    }

    /// Warns about SASL settings that no listener uses; they suggest that clients must log in.
    private var unusedSaslWarnings: [String] {
        let unused = unusedKeys(of: SaslOptions.settings, uses: \.usesSASL)
        guard !unused.isEmpty else { return [] }
        return [
            "only clients of SASL_PLAINTEXT and SASL_SSL listeners log in; ignored: "
                + unused.joined(separator: ", ")
        ]
    }

    private var exposedCredentialWarnings: [String] {
        listeners.compactMap { listener in
            let exposed = listener.sasl.mechanisms.filter { $0 == .plain || $0 == .oauthBearer }
            guard listener.securityProtocol == .saslPlaintext, !exposed.isEmpty,
                !listener.address.isLoopback
            else { return nil }
            return "on listener \(listener.name), credentials cross the network unencrypted with "
                + exposed.map(\.rawValue).joined(separator: " and ") + "; use SASL_SSL"
        }
    }
}
