import Authentication
import Bytes
import FuzzDriver
import Security

/// What must hold of any bytes that are sent as SASL messages.
enum SaslChecks {
    private struct OneUser: CredentialSource, DelegationTokenSource {
        let decoyKey: [UInt8] = [1]
        private let stored = Scram.credential(
            password: Array("pencil".utf8),
            salt: Base64.standard.decode(Array(SaslSeeds.salt.utf8)) ?? [],
            iterations: 4_096,
            mechanism: .sha256
        )

        func credential(of user: String, _: ScramMechanism) -> ScramCredential? {
            user == "user" ? stored : nil
        }

        func sampleCredential(_: ScramMechanism) -> ScramCredential? { stored }

        func login(withToken id: String, _: ScramMechanism) -> Result<DelegatedLogin, SaslFailure> {
            id == "token"
                ? .success(DelegatedLogin(owner: "user", credential: stored, expiresAt: 0))
                : .failure(SaslFailure(reason: "no such token"))
        }
    }

    private static let users = OneUser()

    /// The fuzzer cannot compute a proof, so only the seed's own exchange may authenticate.
    static func scramExchange(_ input: [UInt8]) {
        var server = ScramServer(
            .sha256,
            users: users,
            tokens: users,
            nonce: Array(SaslSeeds.serverNonce.utf8)
        )
        let messages = input.split(separator: 0x0a, maxSplits: 1, omittingEmptySubsequences: false)
        var isAuthenticated = false
        for message in messages {
            switch server.respond(to: Array(message)) {
            case .challenge(let challenge):
                require((try? ScramServerFirst(challenge)) != nil, "a malformed challenge")
            case .authenticated: isAuthenticated = true
            case .failed, .unavailable: break
            }
        }
        require(
            isAuthenticated == input.elementsEqual(SaslSeeds.exchange.utf8),
            "authenticated is \(isAuthenticated)"
        )
    }

    static func plain(_ input: [UInt8]) {
        guard let message = try? PlainMessage(input) else { return }
        require(message.bytes == input, "a PLAIN message is read as another")
        require(!message.user.isEmpty && !message.password.isEmpty, "an empty user or password")
    }

    static func oauthBearer(_ input: [UInt8]) {
        guard let message = try? OAuthBearerMessage(input) else { return }
        let again = try? OAuthBearerMessage(message.bytes)
        require(
            again?.token == message.token && again?.authorizationID == message.authorizationID,
            "an OAUTHBEARER message changes when it is written again"
        )
    }

    static func scramServerMessages(_ input: [UInt8]) {
        _ = try? ScramServerFirst(input)
        _ = try? ScramServerFinal(input)
        require(
            Base64.standard.decode(Array(Base64.standard.encode(input).utf8)) == input,
            "base64 does not come back"
        )
    }
}
