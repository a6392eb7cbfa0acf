import Bytes
import Cryptography
import Security

/// The key derivation of SCRAM (RFC 5802, section 3).
///
/// As in Kafka, a password is its bytes: SASLprep is not applied.
package enum Scram {
    /// The length of the salts that the broker draws itself.
    package static let saltBytes = 32

    /// Takes milliseconds, so call it on a worker.
    package static func credential(
        password: [UInt8],
        salt: [UInt8],
        iterations: Int32,
        mechanism: ScramMechanism
    ) -> ScramCredential {
        credential(
            saltedPassword: mechanism.saltedPassword(password, salt: salt, iterations: iterations),
            salt: salt,
            iterations: iterations,
            mechanism: mechanism
        )
    }

    /// Derives a credential from the salted password of AlterUserScramCredentials; fast enough for
    /// a loop.
    package static func credential(
        saltedPassword: [UInt8],
        salt: [UInt8],
        iterations: Int32,
        mechanism: ScramMechanism
    ) -> ScramCredential {
        ScramCredential(
            mechanism: mechanism,
            iterations: iterations,
            salt: salt,
            storedKey: mechanism.hash(clientKey(saltedPassword, mechanism)),
            serverKey: mechanism.hmac(Array("Server Key".utf8), key: saltedPassword)
        )
    }

    /// A nonce of 192 bits, in printable characters without a comma.
    package static func nonce(from random: SecureRandom) -> [UInt8] {
        Array(Base64.standard.encode(random.bytes(24)).utf8)
    }

    static func clientKey(_ saltedPassword: [UInt8], _ mechanism: ScramMechanism) -> [UInt8] {
        mechanism.hmac(Array("Client Key".utf8), key: saltedPassword)
    }

    /// The AuthMessage, which both sides sign.
    static func authMessage(
        clientFirstBare: [UInt8],
        serverFirst: [UInt8],
        clientFinalWithoutProof: [UInt8]
    ) -> [UInt8] {
        Array([clientFirstBare, serverFirst, clientFinalWithoutProof].joined(separator: ",".utf8))
    }

    /// As long as the shorter operand.
    package static func xor(_ a: some Sequence<UInt8>, _ b: some Sequence<UInt8>) -> [UInt8] {
        zip(a, b).map { $0 ^ $1 }
    }
}
