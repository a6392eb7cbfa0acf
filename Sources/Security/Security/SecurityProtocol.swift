/// What a listener speaks below Kafka's protocol; the raw values are Kafka's names.
package enum SecurityProtocol: String, CaseIterable, Sendable {
    case plaintext = "PLAINTEXT"
    case ssl = "SSL"
    case saslPlaintext = "SASL_PLAINTEXT"
    case saslSSL = "SASL_SSL"

    package var usesTLS: Bool { self == .ssl || self == .saslSSL }
    package var usesSASL: Bool { self == .saslPlaintext || self == .saslSSL }
}

/// The raw values are the names in a SASL handshake.
package enum SaslMechanism: String, CaseIterable, Sendable {
    case scramSHA256 = "SCRAM-SHA-256"
    case scramSHA512 = "SCRAM-SHA-512"
    case plain = "PLAIN"
    case oauthBearer = "OAUTHBEARER"
    case gssapi = "GSSAPI"
}
