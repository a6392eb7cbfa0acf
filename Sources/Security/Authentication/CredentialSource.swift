import Cryptography
import KafkaWire
import Security

/// The stored users, as they are at the time of each call.
package protocol CredentialSource: Sendable {
    /// `user` has the form of a decoded protocol string; see `String(wireBytes:)`.
    func credential(of user: String, _ mechanism: ScramMechanism) -> ScramCredential?
    /// Returns a stored credential, the same on every node, whose shape the decoys imitate.
    func sampleCredential(_ mechanism: ScramMechanism) -> ScramCredential?
    /// A secret key for decoys, which is the same on every node and after a restart.
    var decoyKey: [UInt8] { get }
}

/// The credential that a login is checked against: the user's, or a decoy that no password matches.
///
/// With a decoy, an unknown user gets the same messages after the same work as a known one.
struct CredentialLookup: Sendable {
    let credential: ScramCredential
    let isDecoy: Bool

    init(user: String, _ mechanism: ScramMechanism, in source: any CredentialSource) {
        // Create the decoy for known users too, so that the timing is the same.
        let decoy = Self.decoy(for: user, mechanism, in: source)
        let stored = source.credential(of: user, mechanism)
        credential = stored ?? decoy
        isDecoy = stored == nil
    }

    init(_ token: DelegatedLogin) {
        credential = token.credential
        isDecoy = false
    }

    func matches(storedKey: [UInt8]) -> Bool {
        ConstantTime.equal(storedKey, credential.storedKey) && !isDecoy
    }

    private static let base36 = Array("0123456789abcdefghijklmnopqrstuvwxyz".utf8)

    private static func decoy(
        for user: String,
        _ mechanism: ScramMechanism,
        in source: any CredentialSource
    ) -> ScramCredential {
        let sample = source.sampleCredential(mechanism)
        let seed = [UInt8(mechanism.rawValue)] + user.wireBytes
        var salt = SecureRandom(key: HashFunction.sha256.hmac(seed, key: source.decoyKey))
            .bytes(sample?.salt.count ?? Scram.saltBytes)
        // Kafka's Java tools create salts of base-36 digits.
        if sample?.salt.allSatisfy(base36.contains) == true {
            salt = salt.map { base36[Int($0) % base36.count] }
        }
        let key = [UInt8](repeating: 0, count: mechanism.keyBytes)
        return ScramCredential(
            mechanism: mechanism,
            iterations: sample?.iterations ?? ScramCredential.allowedIterations.lowerBound,
            salt: salt,
            storedKey: key,
            serverKey: key
        )
    }
}
