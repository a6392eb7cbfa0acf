import Bytes
import ClusterMetadata
import Iceberg
import LogStorage
import ObjectStorage
import Platform

/// The objects of one table, by keys that are relative to its folder.
struct TableFolder: Sendable {
    enum Store: Sendable {
        case bucket(Bucket)
        case directory(DirectoryObjectStore)
    }

    private let store: Store
    private let prefix: String
    /// The folder's URL, without a slash at its end.
    let location: String

    init(_ store: Store, prefix: String, storeURL: String) {
        (self.store, self.prefix) = (store, prefix)
        location = storeURL + "/" + prefix.dropLast()
    }

    private var source: any ObjectSource {
        switch store {
        case .bucket(let bucket): bucket.reader
        case .directory(let directory): directory
        }
    }

    /// `nil` if there is no such object; the bytes are not checked.
    func read(_ key: String, limit: Int) async throws(ObjectStoreError) -> ByteSlice? {
        do {
            return try await source.get(prefix + key, .whole(limit: limit))
        } catch {
            guard error.reason == .notFound else { throw error }
            return nil
        }
    }

    /// Reads a file that a version names, and checks it against the checksum in its name.
    func read(
        _ file: TableFile,
        at key: String? = nil,
        limit: Int = TableMetadata.maxBytes
    ) async throws -> ByteSlice {
        let key = key ?? file.key
        let bytes = try await read(key, limit: limit)
        guard let bytes, ObjectBody(bytes).checksum == file.checksum else {
            throw DamagedTable(url: location + "/" + key, isMissing: bytes == nil)
        }
        return bytes
    }

    /// Passes on the keys that begin with `start`, a page at a time.
    func list(_ start: String = "", _ handle: ([String]) async throws -> Void) async throws {
        var token: String?
        repeat {
            let page = try await source.list(prefix: prefix + start, after: token)
            try await handle(page.entries.map { String($0.key.dropFirst(prefix.count)) })
            token = page.nextToken
        } while token != nil
    }

    /// Writes the objects in their order.
    func write(_ objects: [(key: String, bytes: ByteSlice)]) async throws {
        let bodies = objects.map { (key: prefix + $0.key, body: ObjectBody($0.bytes)) }
        switch store {
        case .bucket(let bucket): try await bucket.write(bodies, after: standing(in: bucket))
        case .directory(let directory):
            for (key, body) in bodies {
                try await directory.put(key, body.bytes, checksum: body.checksum, .always)
            }
        }
    }

    func delete(_ keys: [String]) async throws {
        guard !keys.isEmpty else { return }
        try await confirmDeletion()
        let failures: [ObjectStoreError]
        switch store {
        case .bucket(let bucket): failures = try await bucket.delete(keys.map { prefix + $0 })
        case .directory(let directory):
            failures = try await directory.delete(keys.map { prefix + $0 })
        }
        if let first = failures.first { throw first }
    }

    /// Throws just after a restart, when the cluster may be a copy of one that still uses the bucket.
    func confirmDeletion() async throws {
        guard case .bucket(let bucket) = store else { return }
        _ = try await standing(in: bucket)
        guard bucket.ownership.deletionScope != .nothing else {
            throw TableFailure("a node deletes no objects just after a restart")
        }
    }

    /// The cluster that a restored one comes from may still be writing these tables.
    private func standing(in bucket: Bucket) async throws -> PrefixOwnership.Standing {
        let standing = try await bucket.ownership.confirm()
        guard !standing.isProvisional else {
            throw TableFailure(
                "a restored cluster changes no table until `chronik backup take-over`"
            )
        }
        return standing
    }
}

/// A file that a committed version names is missing, or has other bytes.
struct DamagedTable: Error, CustomStringConvertible {
    let url: String
    let isMissing: Bool

    var description: String {
        "\(url) \(isMissing ? "is missing" : "fails its checksum"); put the file back, or run"
            + " `chronik table delete` and set iceberg.mode again, to build the table from the log"
    }
}

extension TableVersion {
    var file: TableFile { TableFile(version: number, attempt: attempt, checksum: checksum) }
}
