/// The cipher suites that can be offered, in the order of preference and by their standard names.
package enum CipherSuite: String, CaseIterable, Sendable {
    case aes128 = "TLS_AES_128_GCM_SHA256"
    case aes256 = "TLS_AES_256_GCM_SHA384"
    case chacha = "TLS_CHACHA20_POLY1305_SHA256"
    case ecdsaAES128 = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
    case rsaAES128 = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
    case ecdsaAES256 = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"
    case rsaAES256 = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
    case ecdsaChacha = "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256"
    case rsaChacha = "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256"

    package var version: ListenerTLSSettings.Version {
        rawValue.hasPrefix("TLS_ECDHE") ? .tls12 : .tls13
    }

    /// Returns the suites that `ssl.cipher.suites` and `ssl.enabled.protocols` allow; `nil` allows
    /// all.
    package static func allowed(names: [String]?, versions: [String]?) -> [CipherSuite] {
        func has(_ list: [String]?, _ name: String) -> Bool {
            list?.contains { $0.lowercased() == name.lowercased() } ?? true
        }
        return allCases.filter { has(names, $0.rawValue) && has(versions, $0.version.rawValue) }
    }
}
