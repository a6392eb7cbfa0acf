import Platform
import Security

/// A port that serves applications over HTTP: the schema registry, or the HTTP port.
///
/// It shares the admin port's certificate, allowed hosts and rules for passwords.
package struct ServicePort: ExposureCheck {
    /// The setting with its address.
    package let key: String
    /// What its callers can do.
    let risk: String
    package let logins: PortLoginOptions
    package let admitsAnonymous: Bool

    package var name: String { logins.port }

    private var configuration: ServerConfiguration { logins.configuration }

    var errors: [String] {
        guard let address = configuration.reachableAdminAddress, !configuration.authenticationIsOn,
            !admitsAnonymous
        else { return logins.errors }
        return [
            "\(key) is \(address), where other machines could \(risk) without a login although "
                + "they reach no listener; use a loopback address, or a listener that "
                + "authenticates clients"
        ] + logins.errors
    }

    var warnings: [String] {
        guard let address = configuration.reachableAdminAddress else { return logins.warnings }
        let isClear =
            configuration.adminTakesPasswords
            && configuration.adminTLSOptions.certificateFile == nil
        let clear =
            "\(key) is \(address) without TLS, so passwords sent to it cross the network in the "
            + "clear; set admin.tls.cert.file and admin.tls.key.file"
        return (isClear ? [clear] : []) + logins.warnings + reachWarnings(address)
    }

    /// Warns where the port admits callers who may not reach the listener that is meant for them.
    private func reachWarnings(_ address: SocketAddress) -> [String] {
        func warning(
            _ effect: String,
            like lenders: [ListenerSettings],
            or remedy: String
        ) -> String? {
            guard let lender = lenders.first(where: { !$0.address.isLoopback }) ?? lenders.first,
                !lenders.contains(where: { $0.isReached(likeHost: address.host) })
            else { return nil }
            return "\(name) \(effect), as listener \(lender.name) does, but \(address) "
                + "may be reachable where \(lender.address) is not; bind \(key) to "
                + "\(lender.address.host), or \(remedy)"
        }
        let listeners = configuration.listeners
        var found: [String?] = []
        if admitsAnonymous {
            let open = listeners.filter(\.admitsAnonymousClients)
            found.append(
                warning("admits anonymous callers", like: open, or: "require a login there")
            )
        }
        if configuration.adminPasswordLogin == nil, configuration.adminTakesPasswords {
            // A listener's own list of users is valid on no other listener.
            let lists = listeners.filter { configuration.lendsPlainUsers($0) }.map { lender in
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
}

extension ServerConfiguration {
    package var servicePorts: [ServicePort] { [registryPort, proxyPort] }

    /// This configuration with another port in place of the admin port, whose rules it shares.
    func replacingAdminAddress(with address: AdminAddress) -> ServerConfiguration {
        var copy = self
        copy.adminAddress = address
        return copy
    }

    /// Whether a listener admits clients without a login, from other machines if `port` does.
    func hasOpenListener(asExposedAs port: AdminAddress) -> Bool {
        listeners.contains { $0.admitsAnonymousClients && port.isNoMoreExposed(than: $0) }
    }
}
