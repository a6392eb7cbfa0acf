/// A connection setting of the `chronik` command.
///
/// It is `key` in a profile, `--key` as an option, and `CHRONIK_KEY` as a variable. The server knows
/// the variables, because a shell may export them for both programs.
package enum ConnectionKey: String, CaseIterable, Sendable {
    case commandConfig = "command-config"
    case brokers
    case admin
    case adminToken = "admin-token"
    case adminTokenFile = "admin-token-file"
    case registry
    case registryUser = "registry-user"
    case registryPassword = "registry-password"
    case registryPasswordFile = "registry-password-file"
    case registryToken = "registry-token"
    case registryTokenFile = "registry-token-file"
    case tls
    case tlsCA = "tls-ca"
    case tlsCert = "tls-cert"
    case tlsKey = "tls-key"
    case tlsKeyPassword = "tls-key-password"
    case saslMechanism = "sasl-mechanism"
    case saslUser = "sasl-user"
    case saslPassword = "sasl-password"
    case saslPasswordFile = "sasl-password-file"
    case saslToken = "sasl-token"
    case saslTokenFile = "sasl-token-file"
    case saslDelegationToken = "sasl-delegation-token"
    case saslKeytab = "sasl-keytab"
    case saslTicketCache = "sasl-ticket-cache"
    case saslService = "sasl-service"
    case retryTimeout = "retry-timeout"

    package static let profileVariable = "CHRONIK_PROFILE"

    package var variable: String { "CHRONIK_" + rawValue.uppercased().map { $0 == "-" ? "_" : $0 } }
}
