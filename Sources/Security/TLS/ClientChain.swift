import Bytes
import COpenSSL
import Security

/// Client certificates on a port that has no authorities of its own, and asks listeners afterwards.
enum ClientChain {
    /// Makes the handshake ask for a certificate, and succeed with any or none.
    ///
    /// OpenSSL still demands the proof that the client holds the certificate's key.
    static func request(on ssl: OpaquePointer, naming authorities: [Certificate]) {
        SSL_set_verify(ssl, SSL_VERIFY_PEER) { _, _ in 1 }
        guard authorities.count <= Credentials.maxNamedAuthorities else { return }
        for authority in authorities { SSL_add_client_CA(ssl, authority.x509) }
    }

    /// `nil` if the client sent no certificate.
    static func presented(on socket: TLSSocket) -> PresentedChain? {
        guard var pem = socket.certificate?.pem else { return nil }
        let issuers = SSL_get_peer_cert_chain(socket.ssl)
        for place in 0..<max(0, OPENSSL_sk_num(issuers)) {
            guard let x509 = OpaquePointer(OPENSSL_sk_value(issuers, place)), X509_up_ref(x509) == 1
            else { continue }
            pem += Certificate(owning: x509).pem
        }
        return PresentedChain(pem: pem)
    }

    /// The client's own certificate, verified with the parameters of a handshake on `credentials`.
    static func verify(
        _ chain: PresentedChain,
        by credentials: Credentials
    ) throws(TLSError) -> Certificate {
        ErrorQueue.clear()
        let all = try Credentials.certificates(ByteSlice(chain.pem), "the client's certificate")
        let (issuers, check) = (OPENSSL_sk_new_null(), X509_STORE_CTX_new())
        defer {
            X509_STORE_CTX_free(check)
            OPENSSL_sk_free(issuers)
            ErrorQueue.clear()
            withExtendedLifetime((all, credentials)) {}
        }
        let store = SSL_CTX_get_cert_store(credentials.context)
        guard issuers != nil, check != nil,
            all.allSatisfy({ OPENSSL_sk_push(issuers, UnsafeRawPointer($0.x509)) > 0 }),
            X509_STORE_CTX_init(check, store, all[0].x509, issuers) == 1,
            X509_STORE_CTX_set_default(check, "ssl_client") == 1
        else { throw .handshake(reason: ErrorQueue.take().text) }
        let level = SSL_CTX_get_security_level(credentials.context)
        X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(check), level)
        guard X509_verify_cert(check) == 1 else {
            let code = Int(X509_STORE_CTX_get_error(check))
            throw .untrusted(reason: String(cString: X509_verify_cert_error_string(code)))
        }
        return all[0]
    }
}
