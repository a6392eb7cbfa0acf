import Cryptography
import TestSupport
import Testing

@testable import ObjectStorage

struct EncryptionKeyTests {
    private let key = EncryptionKey(Array(0..<32))
    private let plaintext = Array("users".utf8)
    private let context = Array("object".utf8)

    /// Computed with AESGCM of Python's `cryptography` package.
    @Test func `the output is AES-256-GCM under the derived key and nonce`() {
        let hex = key.encrypt(plaintext, context: context)
            .map { String(String(0x100 + Int($0), radix: 16).dropFirst()) }.joined()
        expectEqual(hex, "0af2e2890aef5bfc7122a724a3806a2ba3cef3f8f2d1dc750cf487e55294bb626d")
    }

    @Test func `another key, another context and any altered byte fail`() {
        let encrypted = key.encrypt(plaintext, context: context)
        expectEqual(key.decrypt(encrypted, context: context), plaintext)
        expectNil(EncryptionKey(Array(1...32)).decrypt(encrypted, context: context))
        expectNil(key.decrypt(encrypted, context: plaintext))
        for place in encrypted.indices {
            var flipped = encrypted
            flipped[place] ^= 1
            expectNil(key.decrypt(flipped, context: context))
            expectNil(key.decrypt(Array(encrypted[..<place]), context: context))
        }
    }

    @Test func `different inputs get different nonces`() {
        let inputs = [(plaintext, context), (plaintext, plaintext), (context, context)]
        let nonces = inputs.map { key.encrypt($0, context: $1).prefix(12) }
        let distinct: Int = Set(nonces).count
        expectEqual(distinct, 3)
    }
}
