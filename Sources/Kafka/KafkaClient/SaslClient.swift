import Authentication
import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import Security

/// Logs in on a new connection, with SaslHandshake and SaslAuthenticate (KIP-152).
struct SaslClient {
    let connection: SocketConnection
    let timeout: Nanoseconds

    /// Returns the session's lifetime, or 0 if it has no end.
    func logIn(_ login: SaslLogin) async throws(ClientError) -> Milliseconds {
        try await choose(login.mechanism)
        switch login {
        case .plain(let user, let password):
            return try await send(PlainMessage(user: user, password: password).bytes).lifetime
        case .scram(let hash, let user, let password, let isToken, let nonces):
            let nonce = Scram.nonce(from: nonces)
            return try await scram(
                ScramClient(hash, user: user, password: password, isToken: isToken, nonce: nonce)
            )
        case .oauthBearer(let source): return try await present(tokenOf: source)
        case .gssapi(let source): return try await present(ticketOf: source)
        }
    }

    private func present(
        ticketOf source: any TicketSource
    ) async throws(ClientError) -> Milliseconds {
        var lifetime: Milliseconds = 0
        try await source.logIn(at: connection.address.host) {
            failure($0.description)
        } send: { (message) async throws(ClientError) in
            do throws(ClientError) {
                let response = try await send(message)
                lifetime = response.lifetime
                return response.message
            } catch {
                if case .authentication = error { source.discardTickets() }
                throw error
            }
        }
        return lifetime
    }

    private func present(tokenOf source: any TokenSource) async throws(ClientError) -> Milliseconds
    {
        let token: BearerToken
        do {
            token = try await source.token()
        } catch {
            throw failure(error.description)
        }
        let message = OAuthBearerMessage(
            token: Array(token.value.text.utf8),
            extensions: token.extensions
        )
        do throws(ClientError) {
            let (challenge, lifetime) = try await send(message.bytes)
            // A challenge is the refusal, as JSON (RFC 7628, section 3.2.2).
            guard challenge.isEmpty else {
                throw failure("the token is refused: \(String(decoding: challenge, as: UTF8.self))")
            }
            return lifetime
        } catch {
            if case .authentication = error { source.discardToken() }
            throw error
        }
    }

    private func choose(_ mechanism: SaslMechanism) async throws(ClientError) {
        let request = SaslHandshakeRequest(mechanism)
        let response = try await connection.call(request, versions: 1...1, timeout: timeout)
        switch ErrorCode(rawValue: response.errorCode) {
        case .some(.none): return
        case .unsupportedSaslMechanism:
            let offered = response.mechanisms.joined(separator: ", ")
            throw failure("\(mechanism.rawValue) is not enabled; the listener has \(offered)")
        case .illegalSaslState: throw failure("the listener does not use SASL")
        default: throw failure(ClientError.name(of: response.errorCode))
        }
    }

    private func scram(_ client: ScramClient) async throws(ClientError) -> Milliseconds {
        let serverFirst = try await send(client.firstMessage).message
        let proof: ScramClient.Proof
        do {
            // Blocks the loop for milliseconds, which a client's own loop can afford.
            proof = try client.proof(for: serverFirst)
        } catch {
            throw failure("the broker's SCRAM challenge is invalid: \(error)")
        }
        let (serverFinal, lifetime) = try await send(proof.message)
        guard proof.accepts(serverFinal: serverFinal) else {
            throw failure("the broker's SCRAM signature is wrong, so it may be an impostor")
        }
        return lifetime
    }

    private func send(
        _ message: [UInt8]
    ) async throws(ClientError) -> (message: [UInt8], lifetime: Milliseconds) {
        let response = try await connection.call(SaslAuthenticateRequest(message), timeout: timeout)
        guard response.errorCode == 0 else {
            let text = response.errorMessage ?? ""
            throw failure(text.isEmpty ? ClientError.name(of: response.errorCode) : text)
        }
        return (response.authBytes.array, Milliseconds(response.sessionLifetimeMs))
    }

    private func failure(_ reason: String) -> ClientError {
        .authentication(connection.address, reason: reason)
    }
}
