import Bytes
import ClusterMetadata
import Compression
import Iceberg
import Parquet
import Platform
import Simulator

/// The files under `tables/` of one cluster, as a reader outside it sees them.
///
/// Its keys begin with a table's folder.
final class TableFiles {
    struct Row {
        let partition: Int32
        let offset: Int64
        let record: SwarmClient.Content
    }

    struct Unreadable: Error, CustomStringConvertible {
        let description: String
    }

    private unowned let site: SwarmSite
    /// By the key of a metadata file, a manifest list or a manifest, the keys that it names.
    private var named: [String: [String]] = [:]
    private var entries: [String: ManifestFile] = [:]

    init(of site: SwarmSite) { self.site = site }

    /// A cluster without a store has one node.
    private var disk: SimulatedFileSystem { site.world.nodes[0].disk }
    private var root: String { site.store == nil ? "/data/tables/" : "tables/" }

    var keys: Set<String> {
        let (root, all) = (root, site.store.map { Array($0.objects.keys) } ?? disk.paths)
        return Set(all.filter { $0.hasPrefix(root) }.map { String($0.dropFirst(root.count)) })
    }

    func read(_ key: String) throws(Unreadable) -> ByteSlice {
        let bytes =
            site.store.map { $0.objects[root + key] } ?? ByteSlice(disk.contents(root + key))
        guard let bytes, !bytes.isEmpty else { throw Unreadable(description: "\(key) is missing") }
        return bytes
    }

    /// The keys that a reader of any snapshot of this version needs, the metadata file's included.
    func needed(by version: TableVersion, in folder: String) throws -> Set<String> {
        let file = TableFile(
            version: version.number,
            attempt: version.attempt,
            checksum: version.checksum
        )
        var (found, level) = (Set<String>(), Set(["\(folder)/\(file.key)"]))
        while !level.isEmpty {
            found.formUnion(level)
            level = Set(try level.sorted().flatMap { try children(of: $0, in: folder) })
        }
        return found
    }

    private func children(of key: String, in folder: String) throws -> [String] {
        if let known = named[key] { return known }
        var keys: [String] = []
        if let entry = entries[key] {
            keys = try Manifest(decoding: read(key), of: entry).files.map(\.key)
        } else if key.hasSuffix(TableFile.Kind.metadata.rawValue) {
            keys = try TableMetadata(decoding: read(key)).snapshots.map(\.list.key)
        } else if key.hasSuffix(TableFile.Kind.manifestList.rawValue) {
            for entry in try ManifestFile.list(decoding: read(key)) {
                entries["\(folder)/\(entry.file.key)"] = entry
                keys.append(entry.file.key)
            }
        }
        named[key] = keys.map { "\(folder)/\($0)" }
        return named[key] ?? []
    }

    /// The rows of the version that the hint names, which must be this one, and the highest.
    func rows(of folder: String, at version: Int64) throws -> [Row] {
        let hint = try read("\(folder)/\(PublishedMetadata.hintKey)")
        let highest = keys.compactMap(Self.published).filter { $0.folder == folder }.map(\.version)
        guard hint == ByteSlice("\(version)"), highest.max() == version else {
            throw Unreadable(
                description: "version \(version) of \(folder) is not the published one"
            )
        }
        let json = try read("\(folder)/\(PublishedMetadata.key(ofVersion: version))")
        var level = try TableMetadata(decoding: json).snapshots.suffix(1).map {
            "\(folder)/\($0.list.key)"
        }
        // From the manifest list to the manifests, and from those to the data files.
        for _ in 0..<2 { level = try level.flatMap { try children(of: $0, in: folder) } }
        return try level.flatMap { try Self.rows(in: read($0)) }
    }

    /// `nil` unless it is the key of a version in a table's `metadata/`.
    static func published(_ key: String) -> (folder: String, version: Int64)? {
        guard key.hasSuffix(".json"), let slash = key.firstIndex(of: "/") else { return nil }
        return PublishedMetadata.version(ofKey: String(key[slash...].dropFirst())).map {
            (String(key[..<slash]), $0)
        }
    }

    // MARK: Parquet

    private static func rows(in bytes: ByteSlice) throws -> [Row] {
        let file = try ParquetFile(bytes)
        func column(_ fieldID: Int) throws -> [[UInt8]?] {
            let all = try file.chunks.filter { $0.column.fieldID == fieldID }.flatMap(
                Self.values(in:)
            )
            // The applications' records have at most one header.
            guard all.count == file.rows else {
                throw Unreadable(description: "\(file.rows) rows have \(all.count) of \(fieldID)")
            }
            return all
        }
        func number(_ bytes: [UInt8]?) -> Int64 {
            bytes?.reversed().reduce(0) { $0 << 8 | Int64($1) } ?? -1
        }
        let (partitions, offsets) = (try column(1), try column(2))
        let (keys, values, headers) = (try column(4), try column(6), try column(10))
        return offsets.indices.map {
            Row(
                partition: Int32(number(partitions[$0])),
                offset: number(offsets[$0]),
                record: .init(key: keys[$0], value: values[$0], header: headers[$0])
            )
        }
    }

    private static func values(in chunk: ParquetFile.Chunk) throws -> [[UInt8]?] {
        let column = chunk.column
        return try chunk.pages().flatMap { page in
            let body = ByteStorage(capacity: page.uncompressedBytes)
            let output = UnsafeMutableRawBufferPointer(start: body.start, count: body.capacity)
            let count = try page.compressed.withUnsafeBytes {
                try Decompressor().decompress($0, as: .zstd, into: output)
            }
            var reader = ByteReader(body.slice(0..<count))
            _ = try levels(&reader, upTo: column.maxRepetitionLevel, count: page.entries)
            let defined = try levels(&reader, upTo: column.maxDefinitionLevel, count: page.entries)
            return try defined.map { level -> [UInt8]? in
                guard level == column.maxDefinitionLevel else { return nil }
                let width = try column.type.width ?? Int(reader.readUInt32().byteSwapped)
                return try reader.readSlice(width).array
            }
        }
    }

    /// Decodes Parquet's hybrid of runs and bit-packed groups.
    private static func levels(
        _ page: inout ByteReader,
        upTo max: UInt8,
        count: Int
    ) throws -> [Int] {
        guard max > 0 else { return Array(repeating: 0, count: count) }
        let length = Int(try page.readUInt32().byteSwapped)
        var reader = ByteReader(try page.readSlice(length))
        let width = 8 - max.leadingZeroBitCount
        var levels: [Int] = []
        while reader.remaining > 0 {
            let header = Int(try reader.readUnsignedVarint())
            guard header & 1 == 1 else {
                levels += repeatElement(Int(try reader.readInt8()), count: header / 2)
                continue
            }
            for _ in 0..<header / 2 {
                let group = try reader.readSlice(width).array.reversed()
                    .reduce(0) { $0 << 8 | Int($1) }
                levels += (0..<8).map { (group >> ($0 * width)) % (1 << width) }
            }
        }
        return Array(levels.prefix(count))
    }
}
