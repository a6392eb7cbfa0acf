import Bytes
import ClusterMetadata
import Iceberg
import Platform

/// Reads a table's metadata files, and decodes them on a worker.
struct TableReader {
    let folder: TableFolder
    let worker: Worker

    func metadata(of version: TableVersion) async throws -> TableMetadata {
        try await decode(version.file) { try TableMetadata(decoding: $0) }
    }

    /// Reads the copy in `metadata/`, which has only the head and the versions that it descends from.
    func publishedMetadata(of version: TableVersion) async throws -> TableMetadata {
        let key = PublishedMetadata.key(ofVersion: version.number)
        return try await decode(version.file, at: key) { try TableMetadata(decoding: $0) }
    }

    func manifests(of snapshot: Snapshot) async throws -> [ManifestFile] {
        try await decode(snapshot.list) { try ManifestFile.list(decoding: $0) }
    }

    func manifest(_ entry: ManifestFile) async throws -> Manifest {
        try await decode(entry.file) { try Manifest(decoding: $0, of: entry) }
    }

    private func decode<Value: Sendable>(
        _ file: TableFile,
        at key: String? = nil,
        _ decode: @escaping @Sendable (ByteSlice) throws -> Value
    ) async throws -> Value {
        let bytes = try await folder.read(file, at: key)
        return try await worker.run { Result { try decode(bytes) } }.get()
    }
}
