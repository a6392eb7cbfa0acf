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
    let delegationTokens: StoredTokens
    let tokens: GroupDenialGuard?
    let tickets: TicketListeners
    private let catchUp: any CredentialCatchUp
    private let random: SecureRandom
    private let passwords: PasswordVerifier

    /// Returns `nil` for a node without a SASL listener, which thus starts no thread and draws no
    /// random number.
    package init?(
        listeners: [ListenerSettings],
        tokens: GroupDenialGuard?,
        tickets: TicketListeners,
        users: StoredUsers,
        delegationTokens: StoredTokens,
        catchUp: any CredentialCatchUp,
        audit: AuditLog,
        metrics registry: MetricsRegistry,
        on platform: any HostPlatform
    ) {
        guard listeners.contains(where: \.securityProtocol.usesSASL) else { return nil }
        self.users = users
        self.audit = audit
        metrics = LoginMetrics(in: registry)
        random = SecureRandom(platform)
        passwords = PasswordVerifier(
            users: users,
            worker: platform.makeWorker(name: "passwords"),
            catchUp: catchUp
        )
        self.catchUp = catchUp
        self.tokens = tokens
        self.tickets = tickets
        self.delegationTokens = delegationTokens
    }

    /// `nil` on a node that cannot check the mechanism's tokens or tickets.
    func exchange(
        for mechanism: SaslMechanism,
        with client: ClientConnection,
        on socket: Socket
    ) -> (any SaslExchange)? {
        switch mechanism {
        case .scramSHA256: scram(.sha256)
        case .scramSHA512: scram(.sha512)
        case .plain:
            PlainServer(
                verifier: passwords,
                host: client.identity.host,
                listed: client.listener.sasl.plainUsers,
                hasLeft: { socket.hasEnded }
            )
        case .oauthBearer: tokens.map { OAuthBearerServer(validator: $0) }
        case .gssapi: tickets.exchange(on: client.listener)
        }
    }

    private func scram(_ mechanism: ScramMechanism) -> CatchingUpScramServer {
        let server = ScramServer(
            mechanism,
            users: users,
            tokens: delegationTokens,
            nonce: Scram.nonce(from: random)
        )
        return CatchingUpScramServer(server, catchUp: catchUp)
    }
}
