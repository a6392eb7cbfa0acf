import Arguments
import Configuration
import Platform
import Security

/// The options and values of the connection's settings.
extension ConnectionKey {
    static let profileOption = Option(
        "--profile",
        .name(),
        "A table of the profiles file; also CHRONIK_PROFILE [default]."
    )
    static let section = CommandSpec.Section(
        "Connection options",
        [profileOption] + allCases.compactMap(\.parameter)
    )

    static let addresses = ValueKind<SocketAddress>("HOST:PORT", expected: "HOST:PORT or HOST") {
        // A lone number is a port that lacks its host.
        SocketAddress($0) ?? ($0.allSatisfy(\.isNumber) ? nil : SocketAddress($0 + ":9092"))
    }.list
    static let mechanisms = ValueKind<SaslMechanism>.cases
    static let retryTimes = ValueKind<Milliseconds>.duration(0...86_400_000)

    static let registryLogin: [ConnectionKey] = [
        .registryUser, .registryPassword, .registryPasswordFile, .registryToken, .registryTokenFile,
    ]

    var option: String { "--" + rawValue }

    /// The key that names a file with this secret.
    var file: ConnectionKey? { ConnectionKey(rawValue: rawValue + "-file") }

    /// `nil` for a secret: other users of the machine can read a command line.
    private var parameter: (any Parameter)? {
        switch self {
        case .adminToken, .tlsKeyPassword, .saslPassword, .saslToken, .registryPassword,
            .registryToken:
            nil
        case .commandConfig:
            Option(option, .path(), "Kafka's client.properties; other options win.")
        case .brokers:
            Option(
                option,
                short: "-b",
                hiddenAliases: ["--bootstrap-server", "--bootstrap-servers"],
                Self.addresses,
                "Brokers; also CHRONIK_BROKERS [127.0.0.1:9092]."
            )
        case .admin: Option(option, .name("URL"), "A node's admin port; also CHRONIK_ADMIN.")
        case .adminTokenFile:
            Option(option, .path(), "Holds the admin port's token; or set CHRONIK_ADMIN_TOKEN.")
        case .registry:
            Option(
                option,
                .name("URL,..."),
                "A schema registry; also CHRONIK_REGISTRY [the cluster's]."
            )
        case .registryUser: Option(option, .name(), "Log in at the registry as this user.")
        case .registryPasswordFile:
            Option(option, .path(), "Holds its password; or set CHRONIK_REGISTRY_PASSWORD.")
        case .registryTokenFile:
            Option(option, .path(), "Holds the registry's token; or set CHRONIK_REGISTRY_TOKEN.")
        case .tls: Flag(option, "Connect with TLS; the other --tls options imply it.")
        case .tlsCA: Option(option, .path(), "Trusted authorities, in PEM [the system's].")
        case .tlsCert: Option(option, .path(), "The client's certificate chain, in PEM.")
        case .tlsKey:
            Option(option, .path(), "Its key; CHRONIK_TLS_KEY_PASSWORD decrypts it [--tls-cert].")
        case .saslMechanism:
            Option(
                option,
                Self.mechanisms,
                "[SCRAM-SHA-256; OAUTHBEARER with a token, GSSAPI with a keytab]."
            )
        case .saslUser: Option(option, .name(), "Log in as this user, or Kerberos principal.")
        case .saslPasswordFile:
            Option(option, .path(), "Holds the password; or set CHRONIK_SASL_PASSWORD.")
        case .saslTokenFile:
            Option(option, .path(), "Holds an OAuth bearer token; or set CHRONIK_SASL_TOKEN.")
        case .saslDelegationToken:
            Option(option, .name("ID"), "Log in with this token; its secret is the password.")
        case .saslKeytab: Option(option, .path(), "Log in with Kerberos, by this keytab.")
        case .saslTicketCache: Option(option, .path(), "Else by these tickets [those of kinit].")
        case .saslService: Option(option, .name(), "The brokers' Kerberos service [kafka].")
        case .retryTimeout:
            Option(option, Self.retryTimes, "How long to wait for a leader or a broker [15s].")
        }
    }
}
