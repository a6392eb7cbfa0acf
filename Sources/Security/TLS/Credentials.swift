import Bytes
import COpenSSL
import KeyStores
import Platform
import Security

/// The certificate, key and trusted authorities of a node or listener, from one read of the files.
final class Credentials: @unchecked Sendable {
    // Unchecked: not changed once made; OpenSSL counts references to it atomically.
    /// The longest certificate chain that a client may send, as in Java.
    static let maxClientChainBytes = 32 << 10
    /// With more authorities, their names are not sent to clients, since they might not fit in the
    /// message.
    static let maxNamedAuthorities = 64

    let context: OpaquePointer
    let contents: Contents
    let role: TLSRole
    /// `nil` only for a client.
    let identity: Identity?
    let authorities: [Certificate]
    /// The earliest comes first; empty only for a client.
    let expiries: [CertificateExpiry]

    /// The certificate chain, starting with our own certificate.
    var chain: [Certificate] { identity?.chain ?? [] }

    /// The earliest expiry in the chain, in seconds since 1970.
    var validUntil: Int64 { expiries[0].validUntil }

    deinit { SSL_CTX_free(context) }

    init(_ contents: Contents, _ role: TLSRole) throws(TLSError) {
        ErrorQueue.clear()
        self.contents = contents
        self.role = role
        identity = role.presentsCertificate ? try Identity(contents, role) : nil
        if let file = role.authorityFile {
            let pem = try KeyStore(for: .trust, role.stores).pem(
                of: contents.authority,
                named: file
            )
            authorities = try Self.certificates(pem, file)
        } else {
            authorities = []
        }
        expiries = ExpirySearch.expiries(of: identity?.chain ?? [], trusting: authorities, role)
        guard let context = chronik_tls_context(role.versions.lowerBound, role.versions.upperBound)
        else { throw .handshake(reason: "OpenSSL cannot be set up: \(ErrorQueue.take().text)") }
        self.context = context
        SSL_CTX_set_verify(context, role.verifyMode, nil)
        try useCertificates(role.certificateFile)
        if let identity, SSL_CTX_use_PrivateKey(context, identity.key) != 1 {
            throw Self.unusable(role.keyFile)
        }
        try useCipherSuites()
        if let file = role.authorityFile { try trustAuthorities(file) }
        if case .listener = role { try serveClients(role) }
    }

    private func useCertificates(_ file: String) throws(TLSError) {
        for (index, certificate) in chain.enumerated() {
            let taken =
                index == 0
                ? SSL_CTX_use_certificate(context, certificate.x509)
                : chronik_tls_add_chain(context, certificate.x509)
            guard taken == 1 else {
                let name = index == 0 ? "the certificate" : "certificate \(index + 1) of the chain"
                throw .unusable(
                    file: file,
                    reason: "\(ErrorQueue.take().text); issue \(name) again, signed with SHA-256 "
                        + "and with an RSA key of at least 2048 bits or an EC key"
                )
            }
        }
    }

    private func useCipherSuites() throws(TLSError) {
        let older = role.cipherSuites(of: .tls12).map {
            String(cString: OPENSSL_cipher_name($0.rawValue))
        }
        let newer = role.cipherSuites(of: .tls13).map(\.rawValue)
        guard older.isEmpty || SSL_CTX_set_cipher_list(context, older.joined(separator: ":")) == 1,
            SSL_CTX_set_ciphersuites(context, newer.joined(separator: ":")) == 1
        else { throw Self.unusable("ssl.cipher.suites") }
    }

    private func trustAuthorities(_ file: String) throws(TLSError) {
        let store = SSL_CTX_get_cert_store(context)
        for certificate in authorities {
            guard X509_STORE_add_cert(store, certificate.x509) == 1 else {
                throw Self.unusable(file)
            }
        }
    }

    private func serveClients(_ role: TLSRole) throws(TLSError) {
        chronik_tls_serve_clients(context, Self.maxClientChainBytes)
        // A client with several certificates chooses by these names.
        guard let file = role.authorityFile, authorities.count <= Self.maxNamedAuthorities else {
            return
        }
        for authority in authorities {
            guard SSL_CTX_add_client_CA(context, authority.x509) == 1 else {
                throw Self.unusable(file)
            }
        }
    }

    /// All certificates of a file, at least one.
    static func certificates(
        _ pem: ByteSlice,
        _ file: String
    ) throws(TLSError) -> [Certificate] {
        let source = PEMSource(pem)
        var found: [Certificate] = []
        while let next = source.read(chronik_tls_read_certificate) {
            found.append(Certificate(owning: next))
        }
        let (code, reason) = ErrorQueue.take()
        guard chronik_tls_is_end_of_pem(code) == 1 else {
            throw .unusable(file: file, reason: reason)
        }
        guard !found.isEmpty else {
            throw .unusable(file: file, reason: "no certificate in it")
        }
        return found
    }

    private static func unusable(_ file: String) -> TLSError {
        .unusable(file: file, reason: ErrorQueue.take().text)
    }
}

extension Credentials {
    /// The files as they were read.
    struct Contents: Equatable {
        let certificate: ByteSlice
        let key: ByteSlice
        /// Empty if the role has no such file.
        let authority: ByteSlice

        init(_ role: TLSRole, _ system: FileSystem) throws(TLSError) {
            let stores = role.stores
            certificate = try Self.read(stores.certificate, system)
            key = try stores.key == stores.certificate ? certificate : Self.read(stores.key, system)
            authority = try Self.read(role.authority, system)
        }

        private static func read(
            _ source: StoreSource?,
            _ system: FileSystem
        ) throws(TLSError) -> ByteSlice {
            switch source {
            case nil: return ByteSlice()
            case .inline(let value, _): return ByteSlice(value.text)
            case .file(let path):
                do {
                    return try system.readAll(path, limit: KeyStore.maxBytes)
                } catch {
                    throw .unusable(file: path, reason: "\(error)")
                }
            }
        }
    }
}

/// PEM text as OpenSSL reads it.
final class PEMSource {
    private let bio: OpaquePointer
    private let bytes: ByteSlice

    init(_ bytes: ByteSlice) {
        self.bytes = bytes.isEmpty ? ByteSlice([0x0a]) : bytes
        guard let bio = BIO_new_mem_buf(self.bytes.start, Int32(self.bytes.count)) else {
            preconditionFailure("no memory to read \(bytes.count) bytes of PEM")
        }
        self.bio = bio
    }

    deinit { BIO_free(bio) }

    /// Reads the next item with `body`, keeping the underlying bytes alive during the call.
    func read(_ body: (OpaquePointer?) -> OpaquePointer?) -> OpaquePointer? {
        withExtendedLifetime(self) { body(bio) }
    }
}
