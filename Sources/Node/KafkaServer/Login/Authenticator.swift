import Authentication
import Cryptography
import NodeCore
import Platform
import Security

/// The state that all SASL listeners of a node share.
package final class Authenticator: Sendable {
    let audit: AuditLog
    let metrics: LoginMetrics
    let memory = LoginMemory()
    let users: StoredUsers
    private let random: SecureRandom
    private let passwords: PasswordVerifier
    private let tokens: (any TokenValidator)?

    /// Returns `nil` for a node without a SASL listener, which thus starts no thread and draws no
    /// random number.
    package init?(
        listeners: [ListenerSettings],
        tokens: (any TokenValidator)?,
        users: StoredUsers,
        audit: AuditLog,
        metrics registry: MetricsRegistry,
        on platform: any HostPlatform
    ) {
        guard listeners.contains(where: \.securityProtocol.usesSASL) else { return nil }
        self.users = users
        self.audit = audit
        metrics = LoginMetrics(in: registry)
        random = SecureRandom(platform)
        passwords = PasswordVerifier(users: users, worker: platform.makeWorker(name: "passwords"))
        self.tokens = tokens
    }

    /// `nil` for OAUTHBEARER on a node that cannot validate tokens.
    func exchange(
        for mechanism: SaslMechanism,
        host: String,
        _ settings: SaslSettings
    ) -> (any SaslExchange)? {
        switch mechanism {
        case .scramSHA256: ScramServer(.sha256, users: users, nonce: Scram.nonce(from: random))
        case .scramSHA512: ScramServer(.sha512, users: users, nonce: Scram.nonce(from: random))
        case .plain: PlainServer(verifier: passwords, host: host, listed: settings.plainUsers)
        case .oauthBearer: tokens.map { OAuthBearerServer(validator: $0) }
        }
    }
}
