import COpenSSL

/// AES-256-GCM for any number of messages under one key, each in any number of parts.
///
/// A nonce must never be used twice with a key. Only one thread may use a cipher at a time.
package final class GCMCipher {
    /// The raw values are OpenSSL's.
    package enum Direction: Int32 { case decrypt, encrypt }

    package static let keyBytes = 32
    package static let nonceBytes = 12
    package static let tagBytes = 16

    private let context = EVP_CIPHER_CTX_new()

    package init(key: [UInt8]) {
        precondition(key.count == Self.keyBytes, "a key of \(key.count) bytes")
        precondition(context != nil, "no memory for a cipher")
        require(EVP_CipherInit_ex(context, EVP_aes_256_gcm(), nil, key, nil, 1))
    }

    deinit { EVP_CIPHER_CTX_free(context) }

    /// Begins a message; `associated` is authenticated but not part of the output.
    package func begin(_ direction: Direction, nonce: [UInt8], associated: [UInt8] = []) {
        precondition(nonce.count == Self.nonceBytes, "a nonce of \(nonce.count) bytes")
        require(EVP_CipherInit_ex(context, nil, nil, nil, nonce, direction.rawValue))
        associated.withUnsafeBytes { update($0, into: nil) }
    }

    /// Writes as many bytes as `input` has; decrypted bytes are not authenticated before the finish.
    package func update(_ input: UnsafeRawBufferPointer, into output: UnsafeMutableRawPointer?) {
        // OpenSSL's lengths have 31 bits.
        for start in stride(from: 0, to: input.count, by: 1 << 30) {
            var written: Int32 = 0
            require(
                EVP_CipherUpdate(
                    context,
                    output?.advanced(by: start).assumingMemoryBound(to: UInt8.self),
                    &written,
                    input.baseAddress?.advanced(by: start).assumingMemoryBound(to: UInt8.self),
                    Int32(min(input.count - start, 1 << 30))
                )
            )
        }
    }

    /// Ends an encrypted message.
    package func finish(writingTagTo tag: UnsafeMutableRawPointer) {
        require(finalize())
        require(EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, Int32(Self.tagBytes), tag))
    }

    /// Ends a decrypted message, and returns whether it is authentic.
    package func finish(expecting tag: [UInt8]) -> Bool {
        precondition(tag.count == Self.tagBytes, "a tag of \(tag.count) bytes")
        var tag = tag
        require(EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, Int32(Self.tagBytes), &tag))
        guard finalize() != 1 else { return true }
        ERR_clear_error()
        return false
    }

    private func finalize() -> Int32 {
        // GCM holds no bytes back, so this writes nothing.
        var (rest, written) = (UInt8(0), Int32(0))
        return EVP_CipherFinal_ex(context, &rest, &written)
    }

    private func require(_ result: Int32) {
        precondition(result == 1, "OpenSSL cannot use AES-256-GCM")
    }
}
