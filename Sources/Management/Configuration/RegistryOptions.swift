import Platform
import Security

/// The settings of the schema registry.
package struct RegistryOptions: Sendable, Equatable {
    package var address = AdminAddress.none
    /// Empty for `none`.
    var loginListeners: [String]?

    static let settings = SettingGroup(
        heading: "Schema registry",
        settings: [
            Setting(
                "schema.registry.addr",
                \.registry.address,
                .adminAddress,
                "Where the schema registry listens, usually on port 8081. It takes over the topic _schemas, and shares the admin port's certificate and allowed hosts."
            ),
            Setting(
                "schema.registry.login.listeners",
                optional: \.registry.loginListeners,
                .loginListeners,
                "The listeners whose OAuth tokens and client certificates log in to the schema registry; the first that admits a certificate gives its principal. By default those that are reached from wherever the registry is, and those with TLS only if the registry has TLS or is on loopback."
            ),
        ]
    )
}

extension ValueType<[String]> {
    fileprivate static let loginListeners = Self(
        placeholder: "NAME,…|none",
        allowed: "names of listeners with commas between, or none",
        parse: { text in
            let names = text.listItems.compactMap { ListenerAddress.name($0) }
            guard !names.isEmpty, names.count == text.listItems.count else { return nil }
            return names == ["NONE"] ? [] : names
        },
        text: { $0.isEmpty ? "none" : $0.joined(separator: ",") },
        form: .list
    )
}

extension ServerConfiguration {
    /// The names of the listeners whose tokens and certificates log in to the registry.
    package var registryLoginListeners: [String] {
        registry.loginListeners
            ?? listenersWithApplicationLogins.filter { reasonToWithholdLogins(of: $0) == nil }
            .map(\.name)
    }

    var registryLoginErrors: [String] {
        (registry.loginListeners ?? []).compactMap { name in
            let prefix = "schema.registry.login.listeners names \(name)"
            guard let listener = listenersWithApplicationLogins.first(where: { $0.name == name })
            else {
                return "\(prefix), which is no listener with OAUTHBEARER, nor an SSL listener "
                    + "with ssl.client.auth"
            }
            return lacksTLS(forCertificatesOf: listener)
                ? "\(prefix), whose clients need a certificate; \(Self.tlsRemedy)" : nil
        }
    }

    /// Warns where the registry admits callers who may not reach the listener that is meant for them.
    var registryReachWarnings: [String] {
        guard case .at(let address) = registry.address, !address.isLoopback else { return [] }
        func warning(
            _ effect: String,
            like lenders: [ListenerSettings],
            or remedy: String
        ) -> String? {
            guard let lender = lenders.first(where: { !$0.address.isLoopback }) ?? lenders.first,
                !lenders.contains(where: { $0.isReached(likeHost: address.host) })
            else { return nil }
            return "the schema registry \(effect), as listener \(lender.name) does, but \(address) "
                + "may be reachable where \(lender.address) is not; bind schema.registry.addr to "
                + "\(lender.address.host), or \(remedy)"
        }
        var found: [String?] = []
        if registryAdmitsAnonymous {
            let open = listeners.filter(\.admitsAnonymousClients)
            found.append(
                warning("admits anonymous callers", like: open, or: "require a login there")
            )
        }
        if adminPasswordLogin == nil, forRegistryPort.adminTakesPasswords {
            // A listener's own list of users is valid on no other listener.
            let lists = listeners.filter { forRegistryPort.lendsPlainUsers($0) }.map { lender in
                listeners.filter {
                    $0.takesPasswordAlone && $0.sasl.plainUsers == lender.sasl.plainUsers
                }
            }
            let remedy =
                "set admin.password.login.enable: false to refuse them, true to accept this"
            let all = ([listeners.filter(\.takesStoredPasswords)] + lists)
                .compactMap { warning("takes passwords", like: $0, or: remedy) }
            found.append(all.first)
        }
        return found.compactMap(\.self)
    }

    var registryLoginWarnings: [String] {
        guard case .at = registry.address, registry.loginListeners == nil else { return [] }
        return listenersWithApplicationLogins.compactMap { listener in
            reasonToWithholdLogins(of: listener).map {
                "the \(listener.takesTokens ? "tokens" : "certificates") of listener "
                    + "\(listener.name) do not log in to the schema registry, since \($0)"
            }
        }
    }

    private static let tlsRemedy = "set admin.tls.cert.file and admin.tls.key.file"

    private var listenersWithApplicationLogins: [ListenerSettings] {
        listeners.filter { $0.takesTokens || $0.takesCertificates }
    }

    private func lacksTLS(forCertificatesOf listener: ListenerSettings) -> Bool {
        adminTLSOptions.tls == nil
            && (listener.takesCertificates || listener.tls?.clientAuthentication == .required)
    }

    /// Why the registry would be an easier way in than the listener, and the remedy.
    private func reasonToWithholdLogins(of listener: ListenerSettings) -> String? {
        if lacksTLS(forCertificatesOf: listener) {
            return "its port has no TLS to ask for a certificate; \(Self.tlsRemedy)"
        }
        guard case .at(let address) = registry.address, !registry.address.isLoopback else {
            return nil
        }
        let override = "name the listener in schema.registry.login.listeners"
        guard listener.isReached(likeHost: address.host) else {
            return "\(address) may be reachable from more networks than \(listener.address); "
                + "to accept that, \(override)"
        }
        guard listener.securityProtocol.usesTLS, adminTLSOptions.tls == nil else { return nil }
        return "they would cross the network in the clear; \(Self.tlsRemedy), or \(override)"
    }

    /// This configuration with the registry's port in place of the admin port, whose rules it shares.
    package var forRegistryPort: ServerConfiguration {
        var copy = self
        copy.adminAddress = registry.address
        return copy
    }

    /// Whether a listener admits clients without a login, from other machines if the registry does.
    package var registryAdmitsAnonymous: Bool {
        listeners.contains {
            $0.admitsAnonymousClients && registry.address.isNoMoreExposed(than: $0)
        }
    }
}
