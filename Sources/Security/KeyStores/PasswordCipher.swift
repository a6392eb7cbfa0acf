import Bytes
import COpenSSL
import Cryptography
import Security

/// Decrypts and authenticates the parts of one store, within one budget of hash iterations.
struct PasswordCipher {
    private static let pbes2 = "1.2.840.113549.1.5.13"
    private static let scrypt = "1.3.6.1.4.1.11591.4.11"

    // Unsafe: never changed, and OpenSSL locks it.
    /// A separate OpenSSL context, which keeps the legacy ciphers of older keytools (RC2) away from
    /// TLS.
    nonisolated(unsafe) private static let library: OpaquePointer? = {
        let library = OSSL_LIB_CTX_new()
        for name in ["default", "legacy"] { _ = OSSL_PROVIDER_load(library, name) }
        ERR_clear_error()
        return library
    }()

    var iterationsLeft: Int

    private mutating func spend(_ iterations: Int) throws(StoreError) {
        guard iterations <= iterationsLeft else {
            throw StoreError(
                "its passwords take more than \(KeyStore.maxIterations) iterations in all; export "
                    + "it with fewer"
            )
        }
        iterationsLeft -= iterations
    }

    private static func iterations(of algorithm: ASN1) throws(StoreError) -> Int {
        guard try algorithm.identifier() == pbes2 else {
            return try algorithm.at(1, 1).positiveInteger()
        }
        let derivation = try algorithm.at(1, 0)
        // The work of scrypt is the product of its three numbers.
        let factors = try derivation.identifier() == scrypt ? 3 : 1
        var product = 1
        for index in 1...factors {
            product = min(1 << 31, try product * derivation.at(1, index).positiveInteger())
        }
        return product
    }

    /// `nil` for a wrong password.
    mutating func decrypt(
        _ data: ASN1,
        with algorithm: ASN1,
        password: String
    ) throws(StoreError) -> ASN1? {
        try spend(Self.iterations(of: algorithm))
        defer { ERR_clear_error() }
        let input = try data.octets()
        let parameters = algorithm.encoded.array.withUnsafeBufferPointer { bytes in
            var next = bytes.baseAddress
            return d2i_X509_ALGOR(nil, &next, bytes.count)
        }
        guard let parameters else { throw .malformed }
        defer { X509_ALGOR_free(parameters) }
        guard let context = EVP_CIPHER_CTX_new() else { throw .malformed }
        defer { EVP_CIPHER_CTX_free(context) }
        let (kind, values) = (parameters.pointee.algorithm, parameters.pointee.parameter)
        guard EVP_PBE_CipherInit_ex(kind, password, -1, values, context, 0, Self.library, nil) == 1,
            [EVP_CIPH_CBC_MODE, EVP_CIPH_STREAM_CIPHER, EVP_CIPH_CFB_MODE, EVP_CIPH_OFB_MODE]
                .contains(EVP_CIPHER_get_mode(EVP_CIPHER_CTX_get0_cipher(context)))
        else {
            throw StoreError(
                "its cipher (\(try algorithm.identifier())) is not available; install OpenSSL's "
                    + "legacy provider, or export the store again with a current keytool"
            )
        }
        var last = [UInt8](repeating: 0, count: Int(EVP_MAX_BLOCK_LENGTH))
        var output = [UInt8](repeating: 0, count: input.count + last.count)
        var (count, lastCount): (Int32, Int32) = (0, 0)
        guard EVP_CipherUpdate(context, &output, &count, input, Int32(input.count)) == 1,
            EVP_CipherFinal_ex(context, &last, &lastCount) == 1
        else { return nil }
        let plain = Array(output[..<Int(count)]) + last[..<Int(lastCount)]
        // One wrong password in 256 leaves valid padding.
        guard plain.first == 0x30, let value = try? ASN1(ByteSlice(plain)),
            value.encoded.count == plain.count
        else { return nil }
        return value
    }

    /// An EncryptedPrivateKeyInfo (RFC 5958); `nil` if none of the passwords is right.
    mutating func decryptKey(_ key: ASN1, passwords: [String]) throws(StoreError) -> [UInt8]? {
        for password in passwords {
            if let plain = try decrypt(key.at(1), with: key.at(0), password: password) {
                return plain.encoded.array
            }
        }
        return nil
    }

    /// Checks the MacData of RFC 7292.
    mutating func verify(_ mac: ASN1, of data: [UInt8], password: String) throws(StoreError) {
        let fields = try mac.children(atLeast: 2)
        let iterations = try fields.count > 2 ? fields[2].positiveInteger() : 1
        try spend(iterations)
        defer { ERR_clear_error() }
        guard let hash = EVP_MD_fetch(nil, try mac.at(0, 0).identifier(), nil) else {
            throw StoreError("its MAC is not supported; export it with SHA-256, without PBMAC1")
        }
        defer { EVP_MD_free(hash) }
        var salt = try fields[1].octets()
        let (size, saltSize, rounds) = (EVP_MD_get_size(hash), Int32(salt.count), Int32(iterations))
        guard (1...EVP_MAX_MD_SIZE).contains(size) else { throw .malformed }
        var key = [UInt8](repeating: 0, count: Int(size))
        var digest = key
        guard
            PKCS12_key_gen_utf8(
                password,
                -1,
                &salt,
                saltSize,
                PKCS12_MAC_ID,
                rounds,
                size,
                &key,
                hash
            ) == 1,
            HMAC(hash, key, size, data, data.count, &digest, nil) != nil
        else { throw .malformed }
        guard ConstantTime.equal(digest, try mac.at(0, 1).octets()) else { throw .wrongPassword }
    }
}
