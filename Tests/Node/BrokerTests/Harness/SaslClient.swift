import Authentication
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane

extension TestClient {
    func handshake(_ mechanism: String, version: Int16 = 1) async throws -> SaslHandshakeResponse {
        var request = SaslHandshakeRequest()
        request.mechanism = mechanism
        return try await call(request, version: version)
    }

    func authenticate(_ token: [UInt8], version: Int16 = 2) async throws -> SaslAuthenticateResponse
    {
        var request = SaslAuthenticateRequest()
        request.authBytes = ByteSlice(token)
        return try await call(request, version: version)
    }

    /// Logs in, or renews the session; `secret` is the password or the bearer token.
    ///
    /// `version` is that of SaslAuthenticate, or `nil` for bare tokens after SaslHandshake 0. The
    /// result is the last response, of which a bare token fills only the token.
    @discardableResult
    func logIn(
        _ mechanism: SaslMechanism = .scramSHA256,
        _ user: String,
        _ secret: String,
        isToken: Bool = false,
        version: Int16? = 2
    ) async throws -> SaslAuthenticateResponse {
        let accepted = try await handshake(mechanism.rawValue, version: version == nil ? 0 : 1)
        try #require(accepted.errorCode == 0)
        let secret = Array(secret.utf8)
        switch mechanism {
        case .plain:
            return try await exchange(PlainMessage(user: user, password: secret).bytes, version)
        case .oauthBearer:
            let response = try await exchange(OAuthBearerMessage(token: secret).bytes, version)
            // A challenge holds an error, which the client acknowledges.
            return response.authBytes.isEmpty ? response : try await exchange([1], version)
        case .gssapi: preconditionFailure("only the tests with a KDC have tickets")
        case .scramSHA256, .scramSHA512:
            let hash: ScramMechanism = mechanism == .scramSHA256 ? .sha256 : .sha512
            let scram = ScramClient(
                hash,
                user: user,
                password: secret,
                isToken: isToken,
                nonce: Array("test".utf8)
            )
            let first = try await exchange(scram.firstMessage, version)
            guard first.errorCode == 0 else { return first }
            let proof = try scram.proof(for: first.authBytes.array)
            let last = try await exchange(proof.message, version)
            expectTrue(last.errorCode != 0 || proof.accepts(serverFinal: last.authBytes.array))
            return last
        }
    }

    private func exchange(
        _ token: [UInt8],
        _ version: Int16?
    ) async throws
        -> SaslAuthenticateResponse
    {
        if let version { return try await authenticate(token, version: version) }
        try await send(ByteSlice(token))
        guard let bytes = try await receive() else { throw NetworkError.closed }
        var response = SaslAuthenticateResponse()
        response.authBytes = bytes
        return response
    }
}

extension NodeCluster {
    /// Makes one follower get everything from the metadata's leader 100 ms late.
    func delayMetadata() throws -> (leader: Machine, slow: Machine) {
        let admin = try unwrap(up.first?.node).admin
        let leader = machine(try unwrap(try perform { _ in await admin.metadataLeader() }))
        let slow = try unwrap(up.last { $0.id != leader.id })
        let (source, target) = ("node\(leader.id)", "node\(slow.id)")
        simulation.network.clog(from: source, to: target, by: .milliseconds(100))
        return (leader, slow)
    }

    /// A credential for each SCRAM mechanism.
    static func credentials(_ password: String, salt: String) -> [ScramCredential] {
        ScramMechanism.allCases.map { mechanism in
            Scram.credential(
                password: Array(password.utf8),
                salt: Array(salt.utf8),
                iterations: ScramCredential.allowedIterations.lowerBound,
                mechanism: mechanism
            )
        }
    }

    /// Stores a credential for each SCRAM mechanism, and waits until every node that is up has them.
    func setUser(_ name: String, password: String) throws {
        let credentials = Self.credentials(password, salt: "salt of \(name)")
        try alterSecurity(credentials.map { .credential(user: name, $0) })
        try eventually("every node has the user \(name)") {
            up.allSatisfy { $0.image.users.credentials(of: name) == credentials }
        }
    }

    /// Commits the records as one change, without a client.
    func alterSecurity(_ records: [SecurityRecord]) throws {
        try eventually("the feature level allows security") {
            up.allSatisfy { $0.image.featureLevel >= .level2 }
        }
        let metadata = try unwrap(up.first?.node).admin.metadata
        let command = MetadataCommand(.security(.alter(changes: [records], validateOnly: false)))
        try perform { _ in _ = try await metadata.write(command) }
    }
}
