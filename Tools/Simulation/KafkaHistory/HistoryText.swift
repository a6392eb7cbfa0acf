import Bytes
import Cryptography
import Platform

/// Keys and values as a history writes them.
package enum HistoryText {
    private static let longest = 256

    /// Text when it is UTF-8, `base64:` and the bytes when it is not, the digest when it is long.
    package static func text(_ bytes: ByteSlice?) -> String? {
        guard let bytes else { return nil }
        if bytes.count > longest {
            return "sha256:\(HashFunction.sha256.hash(bytes).hexadecimal):\(bytes.count)"
        }
        if let text = String(validating: bytes.array, as: UTF8.self),
            !text.hasPrefix("base64:"), !text.hasPrefix("sha256:")
        {
            return text
        }
        return "base64:" + Base64.standard.encode(bytes.array)
    }
}
