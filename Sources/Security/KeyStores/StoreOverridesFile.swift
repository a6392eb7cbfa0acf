import Bytes
import Cryptography
import Security

/// The file in which a node keeps the values that clients have set for its stores.
///
/// A line is a key, a space and the value in Base64; the last is the SHA-256 of those before. The
/// value of a secret is a salt and its encryption under a secret of the node's configuration.
package struct StoreOverridesFile: Sendable {
    package static let maxBytes = 8 << 20
    private static let saltBytes = 16

    /// The secrets per listener: the first one encrypts, and any of them decrypts.
    private let secrets: [String: [KeyPassword]]
    var iterations: Int32 = 100_000

    package init(secrets: [String: [KeyPassword]]) { self.secrets = secrets }

    package func encode(
        _ values: [ListenerStoreKey: String],
        salts: SecureRandom
    ) throws(StoreError) -> ByteSlice {
        var text = ""
        for (key, value) in values.sorted(by: { $0.key.name < $1.key.name }) {
            var bytes = Array(value.utf8)
            if key.key.isSecret {
                guard let secret = secrets[key.listener]?.first else {
                    throw StoreError(
                        "\(key.name) is stored only encrypted; start the node with "
                            + "password.encoder.secret"
                    )
                }
                let salt = salts.bytes(Self.saltBytes)
                bytes = salt + cipher(secret, salt).encrypt(bytes, context: Array(key.name.utf8))
            } else if value.contains("PRIVATE KEY") {
                throw StoreError("\(key.name) holds a private key; put that in ssl.keystore.key")
            }
            text += "\(key.name) \(Base64.standard.encode(bytes))\n"
        }
        let bytes = Array(text.utf8) + Self.checksum(ByteSlice(text))
        guard bytes.count <= Self.maxBytes else {
            throw StoreError("the values take more than \(Self.maxBytes) bytes; use files")
        }
        return ByteSlice(bytes)
    }

    /// A value is `nil` if none of the secrets decrypts it.
    package func decode(_ bytes: ByteSlice) throws(StoreError) -> [ListenerStoreKey: String?] {
        let damaged = StoreError("it is damaged")
        let body = bytes.prefix(max(0, bytes.count - Self.checksum(ByteSlice()).count))
        guard bytes.dropFirst(body.count).array == Self.checksum(body) else { throw damaged }
        var values: [ListenerStoreKey: String?] = [:]
        for line in body.array.split(separator: 0x0a) {
            let parts = line.split(separator: 0x20, omittingEmptySubsequences: false)
            guard parts.count == 2,
                let key = ListenerStoreKey(String(decoding: parts[0], as: UTF8.self)),
                values[key] == nil, let stored = Base64.standard.decode(Array(parts[1]))
            else { throw damaged }
            let plain = key.key.isSecret ? decrypt(stored, of: key) : stored
            values.updateValue(plain.map { String(decoding: $0, as: UTF8.self) }, forKey: key)
        }
        return values
    }

    static func checksum(_ body: ByteSlice) -> [UInt8] {
        Array((HashFunction.sha256.hash(body).hexadecimal + "\n").utf8)
    }

    private func decrypt(_ stored: [UInt8], of key: ListenerStoreKey) -> [UInt8]? {
        guard stored.count > Self.saltBytes else { return nil }
        let (salt, rest) = (Array(stored[..<Self.saltBytes]), Array(stored[Self.saltBytes...]))
        return secrets[key.listener]?.compactMap {
            cipher($0, salt).decrypt(rest, context: Array(key.name.utf8))
        }.first
    }

    private func cipher(_ secret: KeyPassword, _ salt: [UInt8]) -> EncryptionKey {
        EncryptionKey(
            HashFunction.sha256.pbkdf2(Array(secret.text.utf8), salt: salt, iterations: iterations)
        )
    }
}
