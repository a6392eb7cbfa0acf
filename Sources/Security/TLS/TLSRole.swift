import COpenSSL
import Platform
import Security

/// The purpose of credentials, which determines their TLS parameters.
enum TLSRole: Sendable {
    /// Between nodes: TLS 1.3, and both sides present a certificate.
    case node(KeyStoreOptions, NodeCertificateCheck)
    /// A listener that accepts clients.
    case listener(ListenerTLSSettings)
    /// A client, which need not have a certificate.
    case client(ClientTLS.Settings)

    var stores: KeyStoreOptions {
        switch self {
        case .node(let stores, _): stores
        case .listener(let settings): settings.stores
        case .client(let settings): settings.stores
        }
    }

    func with(_ stores: KeyStoreOptions) -> TLSRole {
        switch self {
        case .node(_, let check): return .node(stores, check)
        case .listener(var settings):
            settings.stores = stores
            return .listener(settings)
        case .client(var settings):
            settings.stores = stores
            return .client(settings)
        }
    }

    var presentsCertificate: Bool {
        if case .client = self { stores.certificate != nil } else { true }
    }

    /// `nil` where no peer is asked for a certificate, or a client trusts the system's authorities.
    var authority: StoreSource? { verifyMode == SSL_VERIFY_NONE ? nil : stores.authority }

    // For messages: a path, or the key of an inline store.
    var certificateFile: String { stores.certificate?.name ?? "" }
    var keyFile: String { stores.key?.name ?? "" }
    var authorityFile: String? { authority?.name }

    func cipherSuites(of version: ListenerTLSSettings.Version) -> [CipherSuite] {
        let all: [CipherSuite] =
            switch self {
            case .node: CipherSuite.allCases.filter { $0.version == .tls13 }
            case .listener(let settings): settings.cipherSuites
            case .client(let settings): settings.cipherSuites
            }
        return all.filter { $0.version == version }
    }

    /// The range of TLS versions, as OpenSSL's constants.
    var versions: ClosedRange<Int32> {
        let oldest = cipherSuites(of: .tls12).isEmpty ? TLS1_3_VERSION : TLS1_2_VERSION
        return oldest...(cipherSuites(of: .tls13).isEmpty ? oldest : TLS1_3_VERSION)
    }

    var verifyMode: Int32 {
        let required = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT
        guard case .listener(let settings) = self else { return required }
        return switch settings.clientAuthentication {
        case .none: SSL_VERIFY_NONE
        case .requested: SSL_VERIFY_PEER
        case .required: required
        }
    }
}
