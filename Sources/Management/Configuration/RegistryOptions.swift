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
                "The listeners whose OAuth tokens, Kerberos tickets and client certificates log in to the schema registry; the first that admits a certificate gives its principal. By default those that are reached from wherever the registry is, and those with TLS only if the registry has TLS or is on loopback."
            ),
        ]
    )
}

extension ServerConfiguration {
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
