import Bytes

/// The key of `object.store.encryption.key.file`, which encrypts with AES-256-GCM.
///
/// Layout of its output: nonce (12 bytes) | ciphertext | tag (16 bytes).
package struct EncryptionKey: Sendable {
    package static let byteCount = 32

    private let cipherKey: [UInt8]
    private let nonceKey: [UInt8]

    package init(_ bytes: [UInt8]) {
        precondition(bytes.count == Self.byteCount, "a key of \(bytes.count) bytes")
        cipherKey = HashFunction.sha256.hmac(Array("chronik cipher".utf8), key: bytes)
        nonceKey = HashFunction.sha256.hmac(Array("chronik nonce".utf8), key: bytes)
    }

    /// `context` is authenticated but not included.
    ///
    /// The nonce is a keyed hash of both inputs. So different inputs get different nonces without a
    /// counter or a source of randomness, in however many clusters the key is used.
    package func encrypt(_ plaintext: [UInt8], context: [UInt8]) -> [UInt8] {
        let hash = HashFunction.sha256
        let nonce = Array(
            hash.hmac(hash.hash(ByteSlice(context)) + plaintext, key: nonceKey).prefix(
                GCMCipher.nonceBytes
            )
        )
        let cipher = GCMCipher(key: cipherKey)
        cipher.begin(.encrypt, nonce: nonce, associated: context)
        let ciphertext = Self.apply(cipher, to: plaintext[...])
        var tag = [UInt8](repeating: 0, count: GCMCipher.tagBytes)
        cipher.finish(writingTagTo: &tag)
        return nonce + ciphertext + tag
    }

    /// `nil` for another key or context, or altered bytes.
    package func decrypt(_ bytes: [UInt8], context: [UInt8]) -> [UInt8]? {
        let (nonceBytes, tagBytes) = (GCMCipher.nonceBytes, GCMCipher.tagBytes)
        guard bytes.count >= nonceBytes + tagBytes else { return nil }
        let cipher = GCMCipher(key: cipherKey)
        cipher.begin(.decrypt, nonce: Array(bytes.prefix(nonceBytes)), associated: context)
        let plaintext = Self.apply(cipher, to: bytes.dropFirst(nonceBytes).dropLast(tagBytes))
        return cipher.finish(expecting: Array(bytes.suffix(tagBytes))) ? plaintext : nil
    }

    private static func apply(_ cipher: GCMCipher, to input: ArraySlice<UInt8>) -> [UInt8] {
        var output = [UInt8](repeating: 0, count: input.count)
        input.withUnsafeBytes { cipher.update($0, into: &output) }
        return output
    }
}

/// Keeps the key out of any text that settings are printed into.
extension EncryptionKey: CustomStringConvertible {
    package var description: String { "an encryption key" }
}
