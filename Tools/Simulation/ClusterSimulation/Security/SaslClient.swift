import Authentication
import Bytes
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform
import Security

/// One user's SASL sessions with the nodes.
///
/// Invariant: a request that is sent after the end of its session gets no response.
final class SaslClient {
    enum LoginOutcome { case accepted, refused, noResponse }

    private struct Session {
        let connection: WireConnection
        let renewAt: Int64
        /// The time by which the session has ended on the node's clock too, despite clock drift.
        let endedBy: Int64
    }

    private static let timeout = Int64.seconds(1)

    /// Also a client of the plain listener.
    let base: SimulatedClient
    let user: String
    private let mechanism: ScramMechanism
    /// Whether `user` is the id of a delegation token.
    private let isToken: Bool
    private let sessionMilliseconds: Int64
    private var sessions: [Int32: Session] = [:]

    private var world: ClusterWorld { base.world }
    private var now: Int64 { base.loop.clock.monotonicNanoseconds }

    init(
        _ user: String,
        _ mechanism: ScramMechanism,
        isToken: Bool = false,
        _ plan: SecurityPlan,
        in world: ClusterWorld
    ) {
        self.user = user
        self.mechanism = mechanism
        self.isToken = isToken
        sessionMilliseconds = Int64(plan.sessionMilliseconds)
        base = SimulatedClient(world.producerName(user), in: world)
    }

    func isConnected(to node: SimulatedNode) -> Bool {
        sessions[node.id]?.connection.isClosed == false
    }

    func needsLogin(at node: SimulatedNode) -> Bool {
        !isConnected(to: node) || now >= sessions[node.id]?.renewAt ?? .min
    }

    func logIn(at node: SimulatedNode, password: [UInt8]) async -> LoginOutcome {
        await logIn(at: node) { await authenticate($0, to: node, password: password) }
    }

    func logIn(at node: SimulatedNode, bearerToken: [UInt8]) async -> LoginOutcome {
        await logIn(at: node) { await authenticate($0, to: node, bearerToken: bearerToken) }
    }

    /// Logs in on a new connection, or re-authenticates on the one that is open.
    private func logIn(
        at node: SimulatedNode,
        by exchange: (WireConnection) async -> LoginOutcome
    ) async -> LoginOutcome {
        let address = SocketAddress(host: node.host, port: SecurityPlan.saslPort)
        let open = isConnected(to: node) ? sessions[node.id]?.connection : nil
        let found = if let open { Optional(open) } else { await base.connect(to: address) }
        guard let connection = found else { return .noResponse }
        let outcome = await exchange(connection)
        guard outcome == .accepted else {
            connection.close()
            return outcome
        }
        let lifetime = Int64.milliseconds(sessionMilliseconds)
        sessions[node.id] = Session(
            connection: connection,
            renewAt: now + lifetime * 4 / 5,
            endedBy: now + lifetime * 9 / 8
        )
        if open == nil { world.counts.logins += 1 } else { world.counts.renewals += 1 }
        return .accepted
    }

    /// `nil` without a session or a response.
    func ask<Request: KafkaRequest>(
        _ node: SimulatedNode,
        _ request: Request,
        version: Int16,
        within nanoseconds: Int64 = timeout
    ) async -> Request.Response? {
        guard let session = sessions[node.id] else { return nil }
        let isExpired = now > session.endedBy
        let response = await base.ask(
            session.connection,
            of: node.id,
            request,
            version: version,
            within: nanoseconds
        )
        if isExpired, response != nil {
            world.report(.unauthorized, "node \(node.id) serves \(user) after the session's end")
        }
        return response
    }

    private func authenticate(
        _ connection: WireConnection,
        to node: SimulatedNode,
        bearerToken: [UInt8]
    ) async -> LoginOutcome {
        func call<Request: KafkaRequest>(_ request: Request) async -> Request.Response? {
            await base.ask(connection, of: node.id, request, version: 1, within: 3 * Self.timeout)
        }
        guard await call(SaslHandshakeRequest(.oauthBearer))?.errorCode == 0,
            let last = await call(
                SaslAuthenticateRequest(OAuthBearerMessage(token: bearerToken).bytes)
            )
        else { return .noResponse }
        guard last.errorCode == 0, last.sessionLifetimeMs == sessionMilliseconds else {
            world.report(.wrongResponse, "node \(node.id) ends the login of \(user) with \(last)")
            return .noResponse
        }
        return .accepted
    }

    private func authenticate(
        _ connection: WireConnection,
        to node: SimulatedNode,
        password: [UInt8]
    ) async -> LoginOutcome {
        func call<Request: KafkaRequest>(_ request: Request) async -> Request.Response? {
            await base.ask(connection, of: node.id, request, version: 1, within: 3 * Self.timeout)
        }
        // A renewal within a second of the last one is refused.
        guard await call(SaslHandshakeRequest(mechanism.sasl))?.errorCode == 0 else {
            return .noResponse
        }
        let nonce = Array("\(base.generator.next())".utf8)
        let scram = ScramClient(
            mechanism,
            user: user,
            password: password,
            isToken: isToken,
            nonce: nonce
        )
        let first = SaslAuthenticateRequest(scram.firstMessage)
        guard let challenge = await call(first) else { return .noResponse }
        if isToken, challenge.errorCode == ErrorCode.saslAuthenticationFailed.rawValue {
            return .refused
        }
        guard let proof = try? scram.proof(for: challenge.authBytes.array) else {
            world.report(.wrongResponse, "node \(node.id) sends \(user) no SCRAM challenge")
            return .noResponse
        }
        guard let last = await call(SaslAuthenticateRequest(proof.message)) else {
            return .noResponse
        }
        if last.errorCode == ErrorCode.saslAuthenticationFailed.rawValue { return .refused }
        guard last.errorCode == 0, proof.accepts(serverFinal: last.authBytes.array),
            last.sessionLifetimeMs == sessionMilliseconds || isToken
        else {
            world.report(.wrongResponse, "node \(node.id) ends the login of \(user) with \(last)")
            return .noResponse
        }
        return .accepted
    }
}
