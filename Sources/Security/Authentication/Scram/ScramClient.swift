import Bytes
import Cryptography
import Security

/// The client's side of SCRAM (RFC 5802).
package struct ScramClient: Sendable {
    /// The client's final message, and the signature that the server must respond with.
    package struct Proof: Sendable {
        package let message: [UInt8]
        fileprivate let serverSignature: [UInt8]

        /// Whether the server has shown that it holds the user's credential.
        package func accepts(serverFinal: [UInt8]) -> Bool {
            guard let final = try? ScramServerFinal(serverFinal) else { return false }
            return ConstantTime.equal(final.signature, serverSignature)
        }
    }

    private let mechanism: ScramMechanism
    private let password: [UInt8]
    private let nonce: [UInt8]
    private let header = GS2Header(authorizationID: nil).bytes
    private let bare: [UInt8]

    /// With `isToken`, the user is the id of a delegation token, and the password its secret.
    package init(
        _ mechanism: ScramMechanism,
        user: String,
        password: [UInt8],
        isToken: Bool = false,
        nonce: [UInt8]
    ) {
        self.mechanism = mechanism
        self.password = password
        self.nonce = nonce
        let attributes = Array("n=".utf8) + SaslName.encode(user) + Array(",r=".utf8) + nonce
        bare = isToken ? attributes + ",tokenauth=true".utf8 : attributes
    }

    package var firstMessage: [UInt8] { header + bare }

    /// Responds to the server's first message; hashing the password takes milliseconds.
    package func proof(for serverFirst: [UInt8]) throws(MalformedSaslMessage) -> Proof {
        let challenge = try ScramServerFirst(serverFirst)
        guard challenge.nonce.count > nonce.count, challenge.nonce.starts(with: nonce) else {
            throw MalformedSaslMessage("the server's nonce does not extend the client's")
        }
        guard ScramCredential.allowedIterations.contains(challenge.iterations) else {
            throw MalformedSaslMessage("the server asks for \(challenge.iterations) iterations")
        }
        let (salt, iterations) = (challenge.salt, challenge.iterations)
        let salted = mechanism.saltedPassword(password, salt: salt, iterations: iterations)
        let credential = Scram.credential(
            saltedPassword: salted,
            salt: salt,
            iterations: iterations,
            mechanism: mechanism
        )
        var final = Array("c=\(Base64.standard.encode(header))".utf8)
        final += Array(",r=".utf8) + challenge.nonce
        let signed = Scram.authMessage(
            clientFirstBare: bare,
            serverFirst: serverFirst,
            clientFinalWithoutProof: final
        )
        let proof = Scram.xor(
            Scram.clientKey(salted, mechanism),
            mechanism.hmac(signed, key: credential.storedKey)
        )
        return Proof(
            message: final + Array(",p=\(Base64.standard.encode(proof))".utf8),
            serverSignature: mechanism.hmac(signed, key: credential.serverKey)
        )
    }
}
