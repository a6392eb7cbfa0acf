/// The raw values are those of Kafka's APIs for SCRAM credentials.
package enum ScramMechanism: Int8, CaseIterable, Sendable {
    case sha256 = 1
    case sha512 = 2

    /// The length of its digests and keys.
    package var keyBytes: Int { self == .sha256 ? 32 : 64 }

    package var sasl: SaslMechanism { self == .sha256 ? .scramSHA256 : .scramSHA512 }
}

/// What is stored in place of a password (RFC 5802); it allows guessing offline, so it is a secret.
package struct ScramCredential: Equatable, Sendable {
    /// Kafka's bounds.
    package static let allowedIterations: ClosedRange<Int32> = 4_096...16_384

    package let mechanism: ScramMechanism
    package let iterations: Int32
    package let salt: [UInt8]
    package let storedKey: [UInt8]
    package let serverKey: [UInt8]

    package init(
        mechanism: ScramMechanism,
        iterations: Int32,
        salt: [UInt8],
        storedKey: [UInt8],
        serverKey: [UInt8]
    ) {
        self.mechanism = mechanism
        self.iterations = iterations
        self.salt = salt
        self.storedKey = storedKey
        self.serverKey = serverKey
    }
}

/// Keeps the keys out of any text that a value holding a credential is printed into.
extension ScramCredential: CustomStringConvertible {
    package var description: String { "a \(mechanism) credential of \(iterations) iterations" }
}
