import HTTP

/// `object.store.url`; its description has no slash at the end.
package enum ObjectStoreURL: Sendable, Equatable, CustomStringConvertible {
    case s3(S3Location)
    /// An absolute path.
    case directory(String)

    package static let expected =
        "s3://BUCKET/PREFIX, of letters, digits and . _ - = with / between the prefix's parts, "
        + "or file:///PATH. For Google Cloud Storage, write s3:// and set object.store.endpoint to "
        + "https://storage.googleapis.com. Azure Blob Storage is not supported; use an S3 server "
        + "or a shared directory"

    package init?(_ text: String) {
        if text.lowercased().hasPrefix("s3://") {
            guard let location = S3Location(text.dropFirst("s3://".count)) else { return nil }
            self = .s3(location)
            return
        }
        guard text.lowercased().hasPrefix("file:///"), !text.contains(where: "?#".contains),
            let path = text.dropFirst("file://".count).percentDecoded(),
            path.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7f })
        else { return nil }
        let parts = path.split(separator: "/").filter { $0 != "." }
        guard !parts.isEmpty else { return nil }
        self = .directory("/" + parts.joined(separator: "/"))
    }

    package var description: String {
        switch self {
        case .s3(let location): "\(location)"
        case .directory(let path): "file://" + path.percentEncoded(keepingSlashes: true)
        }
    }
}

/// A bucket and a prefix in it.
package struct S3Location: Sendable, Equatable, CustomStringConvertible {
    /// Half of a key's 1,024 bytes is left for the names of objects.
    static let maxPrefixBytes = 512

    let bucket: String
    /// Without a slash at either end; may be empty.
    let prefix: String

    /// Only characters that all servers sign and list alike are accepted.
    fileprivate init?(_ path: Substring) {
        let parts = path.split(separator: "/", omittingEmptySubsequences: false)
            .dropLast(path.hasSuffix("/") ? 1 : 0)
        guard let bucket = parts.first, bucket.isAlphanumeric(or: "._-"), bucket.utf8.count <= 255,
            parts.allSatisfy({ $0.isAlphanumeric(or: "._-=") && $0 != "." && $0 != ".." })
        else { return nil }
        self.bucket = String(bucket)
        prefix = parts.dropFirst().joined(separator: "/")
        guard prefix.utf8.count <= Self.maxPrefixBytes else { return nil }
    }

    package var description: String { "s3://\(bucket)" + (prefix.isEmpty ? "" : "/" + prefix) }

    /// Whether the bucket can be one label of a host name, which a wildcard certificate covers.
    var fitsHostName: Bool {
        bucket.isAlphanumeric(or: "-") && bucket == bucket.lowercased() && bucket.utf8.count <= 63
            && bucket.first != "-" && bucket.last != "-"
    }
}
