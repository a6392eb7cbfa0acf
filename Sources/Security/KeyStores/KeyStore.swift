import Bytes
import Security

/// Opens a store in PKCS12, JKS or PEM format, detected from its bytes, and returns it as PEM.
package struct KeyStore {
    package enum Use {
        /// All certificates, and the first key that a password decrypts.
        case identity
        /// As in Java: trusted entries and the certificate of each key, but not the keys' issuers.
        case trust
    }

    /// The entries of a store, in DER.
    struct Entries {
        var certificates: [[UInt8]] = []
        var trusted: [[UInt8]] = []
        var key: [UInt8]?
        var hasKey = false
    }

    package static let maxBytes = 1 << 20
    static let maxEntries = 4_096
    /// The limit on hash iterations for all parts of a store together, which take a few seconds.
    static let maxIterations = 5_000_000
    static let maxPasswordBytes = 1_024

    private static let jksMagic: [UInt8] = [0xfe, 0xed, 0xfe, 0xed]
    private static let jceksMagic: [UInt8] = [0xce, 0xce, 0xce, 0xce]

    private let use: Use
    /// The store's password; without one, its integrity is not checked, as in Java.
    let password: String?
    let keyPasswords: [String]
    var iterations = KeyStore.maxIterations

    package init(for use: Use, _ options: KeyStoreOptions) {
        self.use = use
        let own = [options.keyPassword, options.keyStorePassword].compactMap { $0?.text }
        password = use == .trust ? options.trustStorePassword?.text : own.last
        keyPasswords = use == .trust ? [] : own.isEmpty ? [""] : own
    }

    package static func isBinary(_ bytes: ByteSlice) -> Bool {
        let start = bytes.prefix(4).array
        return start == jksMagic || start == jceksMagic
            || (start.count == 4 && start[0] == 0x30 && start[1] >= 0x80)
    }

    /// Derives keys from passwords, so never call it on a loop.
    package func pem(of bytes: ByteSlice) throws(StoreError) -> ByteSlice {
        guard bytes.count <= Self.maxBytes else { throw StoreError("it is larger than 1 MiB") }
        guard
            (keyPasswords + [password ?? ""]).allSatisfy({ $0.utf8.count <= Self.maxPasswordBytes })
        else { throw StoreError("a password has more than \(Self.maxPasswordBytes) bytes") }
        let blocks = try Self.isBinary(bytes) ? binaryBlocks(bytes) : textBlocks(bytes)
        return ByteSlice(blocks.flatMap(\.text))
    }

    private func binaryBlocks(_ bytes: ByteSlice) throws(StoreError) -> [PEMBlock] {
        let entries: Entries
        switch bytes.prefix(4).array {
        case Self.jksMagic: entries = try JKSReader(bytes, self).entries
        case Self.jceksMagic:
            throw StoreError(
                "it is JCEKS; convert it with `keytool -importkeystore -srckeystore FILE "
                    + "-destkeystore store.p12 -deststoretype PKCS12`"
            )
        default: entries = try PKCS12Reader(bytes, self).entries
        }
        if use == .trust { return entries.trusted.map { PEMBlock("CERTIFICATE", der: $0) } }
        let certificates = entries.certificates.map { PEMBlock("CERTIFICATE", der: $0) }
        guard entries.hasKey else { return certificates }
        guard let key = entries.key else { throw lockedKey }
        return certificates + [PEMBlock("PRIVATE KEY", der: key)]
    }

    private func textBlocks(_ bytes: ByteSlice) throws(StoreError) -> [PEMBlock] {
        let blocks = try PEMBlock.all(in: bytes.array)
        let certificates = blocks.filter { $0.label.hasSuffix("CERTIFICATE") }
        guard certificates.allSatisfy({ $0.der != nil }) else { throw .malformed }
        guard use == .identity, let key = blocks.first(where: { $0.label.hasSuffix("PRIVATE KEY") })
        else { return certificates }
        // OpenSSL decrypts the traditional form, which has no iteration count.
        if key.hasHeaders, key.label != "ENCRYPTED PRIVATE KEY" { return certificates + [key] }
        guard let der = key.der else { throw .malformed }
        let value = try ASN1(ByteSlice(der))
        // Whatever its label says, only an encrypted key begins with an algorithm.
        guard (try? value.at(0).identifier()) != nil else { return certificates + [key] }
        var cipher = PasswordCipher(iterationsLeft: iterations)
        guard let plain = try cipher.decryptKey(value, passwords: keyPasswords) else {
            throw lockedKey
        }
        return certificates + [PEMBlock("PRIVATE KEY", der: plain)]
    }

    /// The error for a key that none of the passwords decrypts.
    package var lockedKey: StoreError {
        StoreError(
            password == nil
                ? "its key is encrypted, and the password is missing; set ssl.key.password, or "
                    + "decrypt it with `openssl pkey`"
                : "ssl.key.password does not decrypt it"
        )
    }
}

extension StoreError {
    static let malformed = StoreError("it is damaged or incomplete; expected PKCS12, JKS or PEM")
    static let tooManyEntries = StoreError("it has more than \(KeyStore.maxEntries) entries")
    static let wrongPassword = StoreError(
        "its password is missing or wrong, or it is damaged; check ssl.keystore.password or "
            + "ssl.truststore.password"
    )
}
