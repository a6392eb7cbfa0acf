import Bytes
import Iceberg
import KafkaProtocol
import Parquet
import Platform
import TableRows
import TestSupport
import Testing

/// A table in memory, which is read back from its files before each version, as a node does it.
struct StoredTable {
    static let day: Int64 = 86_400_000
    static let today = 20_000 * day

    var rules = Upkeep()
    var now = today
    var location = "s3://bucket/tables/t"
    var objects: [String: ByteSlice] = [:]
    private(set) var heads: [TableFile] = []
    private(set) var totals = VersionDraft.Sums()
    private var generator = SeededGenerator(seed: 1)
    private var nextOffset: Int64 = 0

    func metadata(_ head: TableFile? = nil) throws -> TableMetadata {
        try TableMetadata(decoding: unwrap(objects[unwrap(head ?? heads.last).key]))
    }

    func manifests(of snapshot: Snapshot) throws -> [ManifestFile] {
        try ManifestFile.list(decoding: unwrap(objects[snapshot.list.key]))
    }

    func manifest(_ entry: ManifestFile) throws -> Manifest {
        try Manifest(decoding: unwrap(objects[entry.file.key]), of: entry)
    }

    func contents() throws -> TableContents {
        guard !heads.isEmpty else {
            var generator = generator
            return TableContents(metadata: .init(at: location, using: &generator), manifests: [])
        }
        let metadata = try metadata()
        return TableContents(
            metadata: metadata,
            manifests: try manifests(of: unwrap(metadata.snapshots.last))
        )
    }

    func files() throws -> [DataFile] {
        try contents().manifests.flatMap { try manifest($0).files }
    }

    /// The keys of a version's metadata file, and of all that its snapshots name.
    func reachable(from head: TableFile? = nil) throws -> Set<String> {
        var keys: Set = [try unwrap(head ?? heads.last).key]
        for snapshot in try metadata(head).snapshots {
            keys.insert(snapshot.list.key)
            for entry in try manifests(of: snapshot) where keys.insert(entry.file.key).inserted {
                keys.formUnion(try manifest(entry).files.map(\.key))
            }
        }
        return keys
    }

    mutating func draft(after contents: TableContents) -> VersionDraft {
        let attempt = Int64.random(in: 1...Int64.max, using: &generator)
        return VersionDraft(after: contents, totals: totals, attempt: attempt, at: location)
    }

    mutating func commit(
        _ draft: VersionDraft,
        _ operation: Snapshot.Operation,
        isAccepted: Bool = true
    ) {
        let version = draft.finish(operation, at: now, rules)
        for (key, bytes) in version.objects { objects[key] = bytes }
        guard isAccepted else { return }
        heads.append(version.metadataFile)
        totals = version.totals
    }

    /// One row per timestamp, with `valueBytes` that do not compress.
    mutating func append(
        _ timestamps: [Int64],
        valueBytes: Int = 8,
        days: Int = 16,
        isAccepted: Bool = true
    ) throws {
        let contents = try contents()
        let limits = RowWriter.Limits(memoryBytes: 16 << 20, days: days, mixesDays: true)
        let rows = RowWriter(columns: contents.metadata.columns, values: .raw, limits: limits)
        for (index, timestamp) in timestamps.enumerated() {
            var builder = RecordBatchBuilder(baseTimestamp: timestamp)
            let words = (0..<valueBytes / 8).map { _ in generator.next() }
            builder.append(key: nil, value: words.withUnsafeBytes { ByteSlice(copying: $0) })
            let batch = builder.finish()
            batch.assign(baseOffset: Offset(nextOffset), leaderEpoch: 0)
            try #require(rows.append(batch, partition: Int32(index % 100), from: 0).stop == nil)
            nextOffset += 1
        }
        let open = try [PartitionSpec.byDay, .unpartitioned]
            .compactMap { contents.openManifest(schemaID: 0, spec: $0) }
            .map { (entry: $0, manifest: try manifest($0)) }
        var draft = draft(after: contents)
        draft.append(rows.finish(), with: rows.columns, to: open, rules)
        commit(draft, .append, isAccepted: isAccepted)
    }

    /// Commits the merges of files and manifests that are due.
    mutating func keepUp() throws {
        let contents = try contents()
        var draft = draft(after: contents)
        for entry in rules.manifestsToCheck(in: contents) {
            let manifest = try manifest(entry)
            let groups = rules.merges(in: manifest, of: contents)
            guard !groups.isEmpty else { continue }
            #expect(groups.joined().reduce(0) { $0 + $1.byteCount } <= rules.mergeBytes)
            let merged = try groups.map { group in
                draft.add(
                    merged: try ParquetFile.merged(group.map { try unwrap(objects[$0.key]) }),
                    of: group
                )
            }
            draft.rewrite(entry, manifest, removing: Array(groups.joined()), adding: merged)
            commit(draft, .replace)
            return try keepUp()
        }
        let due = rules.manifestsToMerge(in: contents)
        guard !due.isEmpty else { return }
        draft.merge(try due.map { ($0, try manifest($0)) })
        commit(draft, .replace)
        try keepUp()
    }

    /// Deletes what is garbage while `base` and all later versions are needed.
    mutating func sweep(keeping base: TableFile?) throws {
        var garbage = Garbage(head: try metadata(), base: try base.map(metadata))
        if let floor = try base.map(metadata)?.snapshots.first {
            for entry in try manifests(of: floor) {
                garbage.keep([entry.file] + (try manifest(entry).files.map(\.file)))
            }
        }
        objects = objects.filter { garbage.verdict(on: $0.key) != .delete }
    }
}
