import Authentication
import Bytes
import ClusterMetadata
import Cryptography
import KafkaWire
import Security

/// `delegation.token.secret.key`, from which the tokens' secrets are computed.
///
/// A secret, which Kafka calls the HMAC, has 64 bytes: the token's id, by which a request finds the
/// token, and an HMAC of that id and the token's seed. The id is masked with the HMAC, so that a log with
/// the id shows no part of the secret. The secret's Base64 is the SCRAM password.
package struct DelegationTokenKey: Sendable {
    private static let idBytes = 16

    private let key: [UInt8]
    private let id: [UInt8]

    init(_ secret: KeyPassword) {
        key = Array(secret.text.utf8)
        id = Array(HashFunction.sha256.hmac(Array("key id".utf8), key: key).prefix(8))
    }

    /// As in Kafka, a node with another key accepts none of the earlier tokens.
    package func hasMade(_ token: DelegationToken) -> Bool { token.keys.keyID == id }

    package func secret(of token: DelegationToken) -> [UInt8] {
        secret(of: token.id, seed: token.keys.seed)
    }

    package func token(
        withSecret given: ByteSlice,
        in tokens: DelegationTokenTable
    ) -> DelegationToken? {
        guard given.count == 64 else { return nil }
        let bytes = given.array
        let unmasked = Scram.xor(bytes.prefix(Self.idBytes), bytes.dropFirst(Self.idBytes))
        guard let token = tokens[Self.id(in: ByteSlice(unmasked))] else { return nil }
        return ConstantTime.equal(secret(of: token), bytes) ? token : nil
    }

    /// The id and the keys of a new token; takes milliseconds, so call it on a worker.
    package func makeKeys(_ random: SecureRandom) -> (id: KafkaUUID, keys: DelegationToken.Keys) {
        var tokenID = Self.id(in: ByteSlice(random.bytes(Self.idBytes)))
        // Its text then begins with a letter, so that no command line takes it for an option.
        tokenID.high >>= 1
        let seed = random.bytes(32)
        let password = Array(Base64.standard.encode(secret(of: tokenID, seed: seed)).utf8)
        let credentials = ScramMechanism.allCases.map {
            Scram.credential(
                password: password,
                salt: random.bytes(Scram.saltBytes),
                iterations: ScramCredential.allowedIterations.lowerBound,
                mechanism: $0
            )
        }
        return (tokenID, .init(keyID: id, seed: seed, credentials: credentials))
    }

    private static func id(in bytes: ByteSlice) -> KafkaUUID {
        KafkaUUID(high: bytes.loadBigEndian(at: 0), low: bytes.loadBigEndian(at: 8))
    }

    private func secret(of tokenID: KafkaUUID, seed: [UInt8]) -> [UInt8] {
        let id = tokenID.encoded().array
        let hmac = HashFunction.sha512.hmac(id + seed, key: key).dropFirst(Self.idBytes)
        return Scram.xor(id, hmac) + hmac
    }
}
