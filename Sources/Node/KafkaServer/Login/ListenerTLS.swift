import KafkaMessages
import Platform
import PrincipalMapping
import Security

/// The first step of a connection on an SSL or SASL_SSL listener: the handshake, and the principal
/// that a client's certificate gives.
package struct ListenerTLS: Sendable {
    /// How the audit log names a login by certificate.
    private static let mechanism = "certificate"

    private let acceptor: any TLSAcceptor
    /// `nil` on SASL_SSL, where only SASL gives the principal, as in Kafka.
    private let mapper: PrincipalMapper?
    private let audit: AuditLog
    private let failures: Counter

    /// Returns the listeners with TLS attached to those whose protocol uses it.
    package static func attach(
        to listeners: [BoundListener],
        audit: AuditLog,
        metrics: MetricsRegistry
    ) throws -> [BoundListener] {
        try listeners.map { listener in
            var listener = listener
            if listener.settings.securityProtocol.usesTLS {
                listener.tls = try ListenerTLS(listener.settings, audit, metrics)
            }
            return listener
        }
    }

    private init(_ listener: ListenerSettings, _ audit: AuditLog, _ metrics: MetricsRegistry) throws
    {
        guard let acceptor = listener.tlsAcceptor, let settings = listener.tls else {
            throw NetworkError.cannotListen(
                address: "\(listener.address)",
                reason: "listener \(listener.name) uses TLS and has no certificate"
            )
        }
        self.acceptor = acceptor
        self.audit = audit
        mapper =
            listener.securityProtocol.usesSASL
            ? nil : try PrincipalMapper(rules: settings.principalMappingRules)
        failures = metrics.counter(
            "chronik_tls_handshake_failures_total",
            "TLS handshakes of clients that failed or timed out.",
            labels: ["listener": listener.name]
        )
        metrics.sampled(
            "chronik_tls_certificate_expiry_timestamp_seconds",
            "The earliest expiry in a listener's certificate chain, in seconds since 1970.",
            kind: .gauge,
            labels: ["listener": listener.name]
        ) { Double(acceptor.certificateExpiry) }
    }

    /// Performs the handshake and returns the socket for requests; `nil` if the client was refused
    /// and its socket closed.
    func secure(_ socket: Socket, of client: ClientConnection) async -> Socket? {
        let connection: TLSConnection
        do {
            connection = try await acceptor.accept(socket, on: client.loop)
        } catch {
            report(error, of: client)
            socket.close()
            return nil
        }
        guard let mapper, let subject = connection.subject else { return connection.socket }
        guard let principal = mapper.principal(for: subject) else {
            loginFailed(client, subject: subject, PrincipalMapper.noName)
            connection.socket.close()
            return nil
        }
        client.authenticate(as: principal, mechanism: Self.mechanism)
        audit.login(client.identity, mechanism: Self.mechanism)
        return connection.socket
    }

    private func report(_ refusal: TLSRefusal, of client: ClientConnection) {
        switch refusal {
        case .closed: break
        case .certificate(let reason): loginFailed(client, subject: nil, reason)
        case .handshake(let reason):
            failures.increment()
            client.reportBadInput(reason)
        }
    }

    private func loginFailed(_ client: ClientConnection, subject: String?, _ reason: String) {
        failures.increment()
        audit.loginFailed(client.identity, user: subject, mechanism: Self.mechanism, reason: reason)
    }
}

extension PrincipalMapper {
    static let noName = "ssl.principal.mapping.rules gives no name for the certificate's subject"

    func principal(for subject: String) -> Principal? {
        guard let name = name(for: subject), !name.isEmpty else { return nil }
        return Principal(user: String(wireBytes: name.utf8))
    }
}
