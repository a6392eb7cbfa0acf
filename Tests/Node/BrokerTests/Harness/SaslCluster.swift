import Authentication
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import Simulator
import Testing

@testable import Broker
@testable import NodeCore

/// Simulated nodes with one SASL listener each that offers the ``mechanisms``, and the user `alice`.
final class SaslCluster: Sendable {
    /// Takes `subject.expiry` as valid, with the expiry in wall milliseconds; the rest is padding.
    private struct Tokens: TokenValidator {
        let slowCheck: Signal

        func validate(_ token: [UInt8]) async -> TokenVerdict {
            let parts = String(decoding: token, as: UTF8.self).split(separator: ".")
            if parts.first == "slow" { await slowCheck.wait() }
            guard parts != ["early"] else { return .unavailable(reason: "no keys yet") }
            guard parts.count >= 2, let expiresAt = Int64(parts[1]) else {
                return .invalid(reason: "wrong signature")
            }
            return .valid(TokenClaims(subject: String(parts[0]), expiresAt: expiresAt))
        }
    }

    /// GSSAPI needs a KDC.
    static let mechanisms = SaslMechanism.allCases.filter { $0 != .gssapi }
    static let password = "alice's secret"

    let nodes: NodeCluster
    let audit = RecordedAudit()
    /// Ends the check of a token whose subject is `slow`.
    let slowCheck = Signal()

    init(_ count: Int = 1, change: (inout SaslSettings) -> Void = { _ in }) throws {
        nodes = try NodeCluster(count, seed: 55) { [audit, slowCheck] settings in
            var listener = ListenerSettings(.saslPlaintext, address: settings.broker.listen)
            listener.sasl.mechanisms = Self.mechanisms
            change(&listener.sasl)
            settings.broker.listeners = [listener]
            settings.tokenValidator = Tokens(slowCheck: slowCheck)
            settings.auditSink = audit
        }
        try nodes.setUser("alice", password: Self.password)
    }

    /// What `alice` logs in with; a token expires so many milliseconds from now.
    func secret(for mechanism: SaslMechanism, lifetime: Int64 = 3_600_000) -> String {
        guard mechanism == .oauthBearer else { return Self.password }
        return "alice.\(nodes.clients.clock.wallMilliseconds + lifetime)"
    }

    /// Runs `body` with a new connection that has not logged in.
    func connect<T: Sendable>(
        to node: NodeID = 1,
        _ body: @escaping @Sendable (TestClient, EventLoop) async throws -> T
    ) throws -> T {
        let address = nodes.machine(node).address
        return try nodes.perform(seconds: 120) { loop in
            let client = try await TestClient.open(address, on: loop)
            defer { client.socket.close() }
            return try await body(client, loop)
        }
    }

    /// The value of the first node's metric `chronik_sasl_` and `name`.
    func metric(_ name: String) -> Int? {
        let lines = nodes.machine(1).node?.metrics.prometheusText().split(separator: "\n") ?? []
        let prefix = "chronik_sasl_\(name) "
        return lines.first { $0.hasPrefix(prefix) }.flatMap { Int($0.dropFirst(prefix.count)) }
    }

    func logins(_ mechanism: String, _ outcome: String) -> Int? {
        metric(#"logins_total{mechanism="\#(mechanism)",outcome="\#(outcome)"}"#)
    }
}

extension TestClient {
    /// Whether a request gets a response; false if the broker closes the connection instead.
    func isServed() async -> Bool { (try? await call(MetadataRequest(), version: 12)) != nil }

    /// Waits for the next response; true if the connection ends instead.
    func isClosed() async -> Bool { (try? await receive()) == nil }
}
