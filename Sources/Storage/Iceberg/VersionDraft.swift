import Bytes
import Platform
import TableRows

/// The contents of a table at one version, as far as its manifest list.
package struct TableContents: Sendable {
    package let metadata: TableMetadata
    /// The first manifest of each schema and spec is *open*: appends and merges rewrite it.
    ///
    /// The others are *sealed*.
    package let manifests: [ManifestFile]

    package init(metadata: TableMetadata, manifests: [ManifestFile]) {
        (self.metadata, self.manifests) = (metadata, manifests)
    }

    /// 0 before the first version.
    package var version: Int64 { metadata.snapshots.last?.list.version ?? 0 }

    package func openManifest(schemaID: Int32, spec: PartitionSpec) -> ManifestFile? {
        manifests.first { $0.file.schemaID == schemaID && $0.spec == spec }
    }
}

/// Builds the files of a table's next version.
package struct VersionDraft: Sendable {
    /// Sums over data files.
    package struct Sums: Sendable, Equatable {
        package var rows: Int64
        package var errorRows: Int64
        package var files: Int64
        package var bytes: Int64

        package init(rows: Int64 = 0, errorRows: Int64 = 0, files: Int64 = 0, bytes: Int64 = 0) {
            (self.rows, self.errorRows, self.files, self.bytes) = (rows, errorRows, files, bytes)
        }

        fileprivate mutating func add(_ file: DataFile, times sign: Int64 = 1) {
            rows &+= sign * file.statistics.rows
            errorRows &+= sign * file.statistics.errorRows
            files &+= sign
            bytes &+= sign * file.byteCount
        }
    }

    /// A version that is ready to be written.
    package struct Finished: Sendable {
        package let contents: TableContents
        package let totals: Sums
        /// With keys relative to the table's folder; the metadata file is the last.
        package let objects: [(key: String, bytes: ByteSlice)]
        package let metadataFile: TableFile
        /// The open manifests that the version has written.
        package let manifests: [TableFile: Manifest]
    }

    private var metadata: TableMetadata
    private var manifests: [ManifestFile]
    private let version: Int64
    private let attempt: Int64
    private var objects: [(key: String, bytes: ByteSlice)] = []
    private var written: [TableFile: Manifest] = [:]
    private var totals: Sums
    private var added = Sums()
    private var deleted = Sums()
    /// Earlier snapshots name the old location, so none is listed any more.
    private let isRelocated: Bool

    /// `attempt` is random and positive.
    ///
    /// At a new `location`, the caller must rewrite every manifest.
    package init(after contents: TableContents, totals: Sums, attempt: Int64, at location: String) {
        metadata = contents.metadata
        // A manifest that has only deleted files belongs to its own snapshot.
        manifests = contents.manifests.filter { $0.fileCount > 0 }
        (version, self.attempt, self.totals) = (contents.version &+ 1, attempt, totals)
        isRelocated = metadata.location != location
        metadata.location = location
    }

    /// Adds new rows, which have the schema of `columns`; `open` has the open manifests for them.
    package mutating func append(
        _ files: [RowFile],
        with columns: TableColumns,
        to open: [(entry: ManifestFile, manifest: Manifest)],
        _ rules: Upkeep
    ) {
        metadata.columns = columns
        let schemaID = Int32(clamping: columns.schemaID)
        let new = files.map { add($0.bytes, RowStatistics($0), schemaID: schemaID) }
        for spec in [PartitionSpec.unpartitioned, .byDay]
        where new.contains(where: { $0.spec == spec }) {
            let old = open.first { $0.entry.spec == spec }
            var manifest =
                old?.manifest
                ?? Manifest(spec: spec, schemaID: schemaID, schema: columns.schema.text)
            manifest.files += new.filter { $0.spec == spec }
            var sealed = manifest
            (manifest.files, sealed.files) = rules.sealing(manifest.files, at: version)
            manifests.removeAll { $0 == old?.entry }
            let entry = add(manifest)
            manifests.insert(entry, at: 0)
            written[entry.file] = manifest
            if !sealed.files.isEmpty { manifests.append(add(sealed)) }
        }
    }

    /// Adds a file that has the rows of `inputs`; the caller passes it on to ``rewrite``.
    package mutating func add(merged bytes: ByteSlice, of inputs: [DataFile]) -> DataFile {
        let statistics = inputs.dropFirst().reduce(inputs[0].statistics) {
            $0.adding($1.statistics)
        }
        return add(bytes, statistics, schemaID: inputs[0].file.schemaID)
    }

    /// Replaces a manifest in its place in the list.
    package mutating func rewrite(
        _ entry: ManifestFile,
        _ manifest: Manifest,
        removing removed: [DataFile] = [],
        adding new: [DataFile] = []
    ) {
        guard let index = manifests.firstIndex(of: entry) else { return }
        var (manifest, names) = (manifest, Set(removed.map(\.file)))
        // A merged file's input that stayed in another manifest would double its rows.
        precondition(
            names.isSubset(of: manifest.files.map(\.file)),
            "\(entry.file.key) lacks \(names.subtracting(manifest.files.map(\.file))), which it is to lose"
        )
        manifest.files = manifest.files.filter { !names.contains($0.file) } + new
        for file in removed {
            deleted.add(file)
            totals.add(file, times: -1)
        }
        manifests[index] = add(manifest, deleting: removed)
        if !new.isEmpty { written[manifests[index].file] = manifest }
    }

    /// Replaces sealed manifests of one schema and spec by one.
    package mutating func merge(_ sealed: [(entry: ManifestFile, manifest: Manifest)]) {
        guard var merged = sealed.first?.manifest else { return }
        // The files of a manifest that this draft has replaced would be listed twice.
        for (entry, _) in sealed {
            precondition(
                manifests.contains(entry),
                "\(entry.file.key) is merged, but version \(version) does not list it"
            )
        }
        merged.files = sealed.flatMap(\.manifest.files)
        manifests.removeAll { entry in sealed.contains { $0.entry == entry } }
        manifests.append(add(merged))
    }

    package consuming func finish(
        _ operation: Snapshot.Operation,
        at milliseconds: Int64,
        _ rules: Upkeep
    ) -> Finished {
        let parent = metadata.snapshots.last
        let header = [
            ("snapshot-id", "\(attempt)"), ("sequence-number", "\(version)"),
            ("parent-snapshot-id", parent.map { "\($0.list.attempt)" } ?? "null"),
        ]
        let bytes = ManifestFile.encode(manifests, header: header, at: metadata.location)
        let list = name(
            .manifestList,
            of: bytes,
            schemaID: Int32(clamping: metadata.columns.schemaID)
        )
        objects.append((list.key, bytes))
        let snapshot = Snapshot(
            list: list,
            parent: parent?.list.attempt,
            // Readers require the times to ascend, also across a change of the writer's clock.
            milliseconds: max(milliseconds, (parent?.milliseconds ?? 0) &+ 1),
            summary: summary(of: operation)
        )
        let outdated = metadata.snapshots(
            outdatedBy: milliseconds &- rules.graceMilliseconds.rawValue
        )
        let listed = isRelocated ? 1 : min(rules.snapshots, metadata.snapshots.count - outdated + 1)
        metadata.append(snapshot, keeping: listed)
        let json = metadata.encoded(head: snapshot)
        let file = TableFile(version: version, attempt: attempt, checksum: Self.checksum(of: json))
        return Finished(
            contents: TableContents(metadata: metadata, manifests: manifests),
            totals: totals,
            objects: objects + [(file.key, json)],
            metadataFile: file,
            manifests: written
        )
    }

    private func summary(of operation: Snapshot.Operation) -> JSONValue {
        let changes = [
            ("added-data-files", added.files), ("added-records", added.rows),
            ("deleted-data-files", deleted.files), ("deleted-records", deleted.rows),
        ]
        let sums = [
            ("total-data-files", totals.files), ("total-records", totals.rows),
            ("total-files-size", totals.bytes), ("total-delete-files", 0),
            ("total-position-deletes", 0), ("total-equality-deletes", 0),
        ]
        let figures = (changes.filter { $0.1 != 0 } + sums).map {
            ($0.0, JSONValue.string("\($0.1)"))
        }
        return .object([("operation", .string(operation.rawValue))] + figures)
    }

    private mutating func add(
        _ bytes: ByteSlice,
        _ rows: RowStatistics,
        schemaID: Int32
    ) -> DataFile {
        let file = DataFile(
            file: name(.data, of: bytes, schemaID: schemaID),
            byteCount: Int64(bytes.count),
            statistics: rows
        )
        objects.append((file.key, bytes))
        added.add(file)
        totals.add(file)
        return file
    }

    private mutating func add(
        _ manifest: Manifest,
        deleting deleted: [DataFile] = []
    ) -> ManifestFile {
        let bytes = manifest.encoded(deleting: deleted, by: attempt, at: metadata.location)
        let file = name(.manifest, of: bytes, schemaID: manifest.schemaID)
        objects.append((file.key, bytes))
        return ManifestFile(file, of: manifest, deleting: deleted, byteCount: bytes.count)
    }

    private func name(_ kind: TableFile.Kind, of bytes: ByteSlice, schemaID: Int32) -> TableFile {
        let (index, checksum) = (Int32(clamping: objects.count), Self.checksum(of: bytes))
        return TableFile(
            kind,
            version,
            attempt,
            index: index,
            schemaID: schemaID,
            checksum: checksum
        )
    }

    private static func checksum(of bytes: ByteSlice) -> UInt32 {
        bytes.withUnsafeBytes { CRC32C.checksum($0) }
    }
}
