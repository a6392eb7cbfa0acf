import Bytes
import COpenSSL
import KeyStores
import Security

/// A private key with its certificate chain, from stores that hold them in any order.
final class Identity {
    /// The maximum number of certificates whose issuers are looked up.
    private static let maxChainLength = 16

    let key: OpaquePointer
    /// The key's certificate, followed by each certificate's issuer.
    private(set) var chain: [Certificate] = []

    deinit { EVP_PKEY_free(key) }

    init(_ contents: Credentials.Contents, _ role: TLSRole) throws(TLSError) {
        let store = KeyStore(for: .identity, role.stores)
        let pem = try store.pem(of: contents.certificate, named: role.certificateFile)
        let all = try Credentials.certificates(pem, role.certificateFile)
        let keyPEM =
            try contents.key == contents.certificate
            ? pem : store.pem(of: contents.key, named: role.keyFile)
        let password = role.stores.keyPassword?.text
        guard let key = PEMSource(keyPEM).read({ chronik_tls_read_key($0, password) }) else {
            ErrorQueue.clear()
            throw .unusable(file: role.keyFile, reason: Self.whyUnreadable(keyPEM, store))
        }
        self.key = key
        guard let own = all.first(where: { X509_check_private_key($0.x509, key) == 1 }) else {
            throw .unusable(
                file: role.keyFile,
                reason: "it is not the key of the first certificate in \(role.certificateFile), "
                    + "nor of another (\(ErrorQueue.take().text))"
            )
        }
        chain = [own]
        for index in 0..<Self.maxChainLength where index < chain.count {
            let issuers = all.filter(chain[index].isIssued(by:))
            append(issuers.sorted { $0.validUntil > $1.validUntil })
        }
        // A PEM file that begins with the key's certificate is meant as a chain, so that a gap in
        // it is reported. A key store may hold any other certificates.
        if own === all[0], !KeyStore.isBinary(contents.certificate) { append(all) }
        ErrorQueue.clear()
    }

    private func append(_ certificates: [Certificate]) {
        for new in certificates where !chain.contains(where: { X509_cmp($0.x509, new.x509) == 0 }) {
            chain.append(new)
        }
    }

    private static func whyUnreadable(_ pem: ByteSlice, _ store: KeyStore) -> String {
        let text = String(decoding: pem.array, as: UTF8.self)
        guard text.contains("PRIVATE KEY-----") else { return "no private key in it" }
        return text.contains("ENCRYPTED") ? "\(store.lockedKey)" : "its private key is malformed"
    }

    /// The chain, and the key without encryption.
    var pem: [UInt8] {
        let info = EVP_PKEY2PKCS8(key)
        defer { PKCS8_PRIV_KEY_INFO_free(info) }
        return chain.flatMap(\.pem)
            + PEMBlock("PRIVATE KEY") { i2d_PKCS8_PRIV_KEY_INFO(info, $0) }.text
    }
}

extension Certificate {
    var pem: [UInt8] { PEMBlock("CERTIFICATE") { i2d_X509(x509, $0) }.text }
}

extension PEMBlock {
    /// From one of OpenSSL's `i2d` functions.
    fileprivate init(
        _ label: String,
        encoding: (UnsafeMutablePointer<UnsafeMutablePointer<UInt8>?>) -> Int32
    ) {
        var start: UnsafeMutablePointer<UInt8>?
        let count = max(0, Int(encoding(&start)))
        defer { CRYPTO_clear_free(start, count, nil, 0) }
        self.init(label, der: Array(UnsafeBufferPointer(start: start, count: count)))
    }
}

extension KeyStore {
    func pem(of bytes: ByteSlice, named name: String) throws(TLSError) -> ByteSlice {
        do {
            return try pem(of: bytes)
        } catch {
            throw .unusable(file: name, reason: "\(error)")
        }
    }
}
