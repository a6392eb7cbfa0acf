import Bytes
import Platform

/// The name of one of a table's immutable files: `VERSION-ATTEMPT-INDEX-SCHEMA-CRC.EXTENSION`.
///
/// The name says which attempt at which version wrote the file, so a listing shows the orphans. Its
/// checksum is verified whenever the file is read.
package struct TableFile: Sendable, Hashable {
    /// The raw value ends the name.
    package enum Kind: String, Sendable, CaseIterable {
        case data = "parquet"
        case manifest = "avro"
        case manifestList = "list.avro"
        case metadata = "metadata.json"
    }

    package let kind: Kind
    package let version: Int64
    package let attempt: Int64
    /// Distinguishes the files of one attempt.
    let index: Int32
    /// The schema of the rows, for data files and manifests; otherwise 0.
    package let schemaID: Int32
    /// The CRC-32C of the contents.
    package let checksum: UInt32

    /// The metadata file of a version.
    package init(version: Int64, attempt: Int64, checksum: UInt32) {
        self.init(.metadata, version, attempt, index: 0, schemaID: 0, checksum: checksum)
    }

    init(
        _ kind: Kind,
        _ version: Int64,
        _ attempt: Int64,
        index: Int32,
        schemaID: Int32,
        checksum: UInt32
    ) {
        (self.kind, self.version, self.attempt) = (kind, version, attempt)
        (self.index, self.schemaID, self.checksum) = (index, schemaID, checksum)
    }

    /// From a key or a URL; `nil` for a file that no writer of ours has named.
    package init?(path: String) {
        let name = path.utf8.split(separator: UInt8(ascii: "/")).last.map { Substring($0) } ?? ""
        let halves = name.split(separator: ".", maxSplits: 1)
        guard halves.count == 2, let kind = Kind(rawValue: String(halves[1])),
            case let parts = halves[0].split(separator: "-"), parts.count == 5,
            let version = Int64(parts[0]), let attempt = Int64(parts[1], radix: 16),
            let index = Int32(parts[2]), let schemaID = Int32(parts[3]),
            let checksum = UInt32(parts[4], radix: 16)
        else { return nil }
        self.init(kind, version, attempt, index: index, schemaID: schemaID, checksum: checksum)
        guard self.name == name else { return nil }
    }

    var name: String {
        "\(version)-\(String(attempt, radix: 16))-\(index)-\(schemaID)-"
            + "\(String(checksum, radix: 16)).\(kind.rawValue)"
    }

    /// Relative to the table's folder; for a data file, see ``DataFile/key``.
    package var key: String { (kind == .metadata ? "commits/" : "manifests/") + name }
}

/// The copies of committed metadata files, by which readers open a table without a catalog.
///
/// ClickHouse takes the highest number in the folder, so no uncommitted file may ever be there.
package enum PublishedMetadata {
    package static let folder = "metadata/"
    package static let hintKey = folder + "version-hint.text"

    package static func key(ofVersion version: Int64) -> String {
        "\(folder)v\(version).metadata.json"
    }

    package static func version(ofKey key: String) -> Int64? {
        let digits = key.dropFirst(folder.count + 1).prefix { $0 != "." }
        return Int64(digits).flatMap { Self.key(ofVersion: $0) == key ? $0 : nil }
    }
}

/// Why a file of a table cannot be read.
package struct MalformedTable: Error, Equatable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}
