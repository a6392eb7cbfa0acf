import COpenSSL
import Security
import Synchronization

/// A client's certificates on a port without its own authorities, which listeners verify later.
final class ClientChain: PresentedChain, @unchecked Sendable {
    // Unchecked: the certificates are only read, and OpenSSL counts references atomically.
    private struct Rejection {
        weak var credentials: Credentials?
        let reason: String
    }

    /// Further certificates are ignored; Java accepts no longer chain either.
    private static let maxCertificates = 10

    /// The client's own certificate comes first.
    private let certificates: [Certificate]
    /// Cached rejections, each valid until its listener's files change, so requests do not verify
    /// again.
    private let rejections = Mutex<[Rejection]>([])

    /// Makes the handshake ask for a certificate, and succeed with any or none.
    ///
    /// OpenSSL still demands the proof that the client holds the certificate's key.
    static func request(on ssl: OpaquePointer, naming authorities: [Certificate]) {
        SSL_set_verify(ssl, SSL_VERIFY_PEER) { _, _ in 1 }
        guard authorities.count <= Credentials.maxNamedAuthorities else { return }
        for authority in authorities { SSL_add_client_CA(ssl, authority.x509) }
    }

    /// `nil` if the client sent no certificate.
    init?(presentedOn socket: TLSSocket) {
        guard let own = socket.certificate else { return nil }
        let issuers = SSL_get_peer_cert_chain(socket.ssl)
        let indices = (0..<max(0, OPENSSL_sk_num(issuers))).prefix(Self.maxCertificates - 1)
        certificates =
            [own]
            + indices.compactMap { index -> Certificate? in
                guard let x509 = OpaquePointer(OPENSSL_sk_value(issuers, index)),
                    X509_up_ref(x509) == 1
                else { return nil }
                return Certificate(owning: x509)
            }
    }

    /// The client's own certificate, verified with the parameters of a handshake on `credentials`.
    func verify(by credentials: Credentials) throws(TLSError) -> Certificate {
        let known = rejections.withLock { $0.first { $0.credentials === credentials }?.reason }
        if let known { throw .untrusted(reason: known) }
        ErrorQueue.clear()
        let (issuers, check) = (OPENSSL_sk_new_null(), X509_STORE_CTX_new())
        defer {
            X509_STORE_CTX_free(check)
            OPENSSL_sk_free(issuers)
            ErrorQueue.clear()
            withExtendedLifetime((certificates, credentials)) {}
        }
        let store = SSL_CTX_get_cert_store(credentials.context)
        guard issuers != nil, check != nil,
            certificates.allSatisfy({ OPENSSL_sk_push(issuers, UnsafeRawPointer($0.x509)) > 0 }),
            X509_STORE_CTX_init(check, store, certificates[0].x509, issuers) == 1,
            X509_STORE_CTX_set_default(check, "ssl_client") == 1
        else { throw .handshake(reason: ErrorQueue.take().text) }
        let level = SSL_CTX_get_security_level(credentials.context)
        X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(check), level)
        guard X509_verify_cert(check) == 1 else {
            let code = X509_STORE_CTX_get_error(check)
            let reason = String(cString: X509_verify_cert_error_string(Int(code)))
            if code != X509_V_ERR_CERT_NOT_YET_VALID {
                rejections.withLock {
                    $0.removeAll { $0.credentials == nil }
                    $0.append(Rejection(credentials: credentials, reason: reason))
                }
            }
            throw .untrusted(reason: reason)
        }
        return certificates[0]
    }
}
