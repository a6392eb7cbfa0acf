import Glibc
import Platform

/// Reads the small text files that a configuration consists of; a file may be a pipe.
package enum TextFile {
    static let maxBytes = 1 << 20

    package static func read(_ path: String) throws(ConfigurationError) -> String {
        try read(path, limit: maxBytes)
    }

    package static func read(_ path: String, limit: Int) throws(ConfigurationError) -> String {
        try decode(bytes(path, limit: limit)[...], path: path)
    }

    static func bytes(_ path: String, limit: Int = maxBytes) throws(ConfigurationError) -> [UInt8] {
        guard let file = fopen(path, "r") else {
            throw failure(errno, path)
        }
        defer { fclose(file) }
        var (bytes, chunk) = ([UInt8](), [UInt8](repeating: 0, count: 64 << 10))
        while bytes.count <= limit, feof(file) == 0, ferror(file) == 0 {
            let count = fread(&chunk, 1, chunk.count, file)
            bytes += chunk[..<count]
        }
        guard ferror(file) == 0 else {
            throw failure(errno, path)
        }
        guard bytes.count <= limit else {
            throw ConfigurationError("\(path): larger than \(ByteSize.text(limit))")
        }
        return bytes
    }

    /// UTF-8, or UTF-16 after a byte order mark, as PowerShell writes it.
    ///
    /// A properties file that is neither is in Java's encoding, ISO 8859-1.
    static func decode(
        _ bytes: ArraySlice<UInt8>,
        path: String
    ) throws(ConfigurationError) -> String {
        let isLittleEndian = bytes.starts(with: [0xff, 0xfe])
        if isLittleEndian || bytes.starts(with: [0xfe, 0xff]) {
            let units = stride(from: bytes.startIndex + 2, to: bytes.endIndex - 1, by: 2).map {
                let unit = UInt16(bytes[$0]) << 8 | UInt16(bytes[$0 + 1])
                return isLittleEndian ? unit.byteSwapped : unit
            }
            if bytes.count % 2 == 0, let text = String(validating: units, as: UTF16.self) {
                return text
            }
        } else {
            let body = bytes.starts(with: [0xef, 0xbb, 0xbf]) ? bytes.dropFirst(3) : bytes
            if let text = String(validating: body, as: UTF8.self) { return text }
            if ConfigurationFile.isProperties(path) {
                return String(decoding: body.map { UInt16($0) }, as: UTF16.self)
            }
        }
        throw notText(path)
    }

    static func failure(_ code: Int32, _ path: String) -> ConfigurationError {
        ConfigurationError("\(path): \(String(cString: strerror(code)))", .system(errno: code))
    }

    static func notText(_ path: String) -> ConfigurationError {
        ConfigurationError("\(path): not UTF-8; save it in that encoding", .notText)
    }
}
