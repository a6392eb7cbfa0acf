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
    package var registryPort: ServicePort {
        ServicePort(
            key: "schema.registry.addr",
            risk: "change schemas",
            logins: registryLogins,
            admitsAnonymous: hasOpenListener(asExposedAs: registry.address)
        )
    }
}
