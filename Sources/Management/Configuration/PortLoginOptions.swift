import Platform
import Security

/// Decides whose logins an HTTP port takes, so that it is no easier way in than a listener.
package struct PortLoginOptions {
    /// The configuration with this port as its admin port.
    package let configuration: ServerConfiguration
    let port: String
    let key: String
    /// The names in the setting `key`; empty for `none`.
    let chosen: [String]?

    /// The names of the listeners, in the order in which they are asked.
    package var listeners: [String] {
        chosen ?? candidates.filter { reasonToWithholdLogins(of: $0) == nil }.map(\.name)
    }

    /// Whether the port takes passwords, but only with the certificate that their listener requires.
    package var lendsPasswords: Bool {
        let names = listeners
        return candidates.contains { names.contains($0.name) && needsCertificateForPasswords($0) }
    }

    var errors: [String] {
        (chosen ?? []).filter { name in !candidates.contains { $0.name == name } }.map {
            "\(key) names \($0), which is no listener with OAUTHBEARER or GSSAPI, nor an SSL listener "
                + "with ssl.client.auth"
        }
    }

    var warnings: [String] {
        guard case .at = configuration.adminAddress, chosen == nil else { return [] }
        return candidates.compactMap { listener in
            let logins =
                listener.takesTokens
                ? "tokens" : listener.takesCertificates ? "certificates" : "logins"
            return reasonToWithholdLogins(of: listener).map {
                "the \(logins) of listener \(listener.name) do not log in to \(port), since \($0)"
            }
        }
    }

    private var candidates: [ListenerSettings] {
        configuration.listeners.filter {
            $0.takesTokens || $0.takesCertificates || configuration.mayTakeTickets($0)
                || needsCertificateForPasswords($0)
        }
    }

    private func needsCertificateForPasswords(_ listener: ListenerSettings) -> Bool {
        listener.offersStoredPasswords && configuration.adminPasswordLogin == nil
            && !configuration.adminTakesPasswords
    }

    /// Why the port would be an easier way in than the listener, and the remedy.
    private func reasonToWithholdLogins(of listener: ListenerSettings) -> String? {
        guard case .at(let address) = configuration.adminAddress, !address.isLoopback else {
            return nil
        }
        let override = "name the listener in \(key)"
        guard listener.isReached(likeHost: address.host) else {
            return "\(address) may be reachable from more networks than \(listener.address); "
                + "to accept that, \(override)"
        }
        // A login with a certificate uses TLS in any case, if need be that of its listener.
        guard listener.securityProtocol.usesTLS, !listener.checksCertificates,
            configuration.adminTLSOptions.tls == nil
        else { return nil }
        return "they would cross the network in the clear; set admin.tls.cert.file and "
            + "admin.tls.key.file, or \(override)"
    }
}

extension ServerConfiguration {
    package var adminLogins: PortLoginOptions {
        PortLoginOptions(
            configuration: self,
            port: "the admin port",
            key: "admin.login.listeners",
            chosen: adminLoginListeners
        )
    }

    package var registryLogins: PortLoginOptions {
        PortLoginOptions(
            configuration: replacingAdminAddress(with: registry.address),
            port: "the schema registry",
            key: "schema.registry.login.listeners",
            chosen: registry.loginListeners
        )
    }
}

extension ValueType<[String]> {
    static let loginListeners = Self(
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
