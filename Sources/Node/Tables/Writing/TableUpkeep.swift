import Bytes
import ClusterMetadata
import Iceberg
import NodeCore
import Parquet
import Platform

/// The commits that add no rows: merges, retention, and a move to another location.
struct TableUpkeep {
    enum Outcome {
        case nothingDue, committed
        /// A merge is due that does not fit into this round's memory.
        case needsLargeTurn
    }

    /// Retention rewrites at most this many manifests in one version.
    private static let manifestsPerVersion = 8

    let node: TableNode

    private var rules: Upkeep { node.options.upkeep }

    /// Iceberg's paths are absolute, so all manifests are written again.
    func relocate(_ table: inout OpenTable) async throws {
        var draft = table.draft()
        for entry in table.contents.manifests {
            let manifest = try await table.manifest(entry)
            draft = await changing(draft, of: table) { $0.rewrite(entry, manifest) }
        }
        try await table.commit(draft, as: .replace)
    }

    /// Commits the next merge of files or of manifests that is due.
    func merge(_ table: inout OpenTable, within memoryBytes: Int) async throws -> Outcome {
        for entry in rules.manifestsToCheck(in: table.contents) {
            let manifest = try await table.manifest(entry)
            let groups = rules.merges(in: manifest, of: table.contents)
            guard !groups.isEmpty else { continue }
            guard 2 * groups.joined().reduce(0, { $0 + $1.byteCount }) <= memoryBytes else {
                return .needsLargeTurn
            }
            var (draft, merged) = (table.draft(), [DataFile]())
            for group in groups {
                let bytes = try await merge(group, of: table.reader)
                merged.append(draft.add(merged: bytes, of: group))
            }
            draft = await changing(draft, of: table) { [merged] in
                $0.rewrite(entry, manifest, removing: Array(groups.joined()), adding: merged)
            }
            try await table.commit(draft, as: .replace)
            CoverageMark.tableFilesMerged.hit()
            return .committed
        }
        var sealed: [(entry: ManifestFile, manifest: Manifest)] = []
        for entry in rules.manifestsToMerge(in: table.contents) {
            sealed.append((entry, try await table.manifest(entry)))
        }
        guard !sealed.isEmpty else { return .nothingDue }
        let draft = await changing(table.draft(), of: table) { [sealed] in $0.merge(sealed) }
        try await table.commit(draft, as: .replace)
        return .committed
    }

    /// Drops files that are older than the retention, and later the snapshots that still name them.
    func expire(
        _ table: inout OpenTable,
        retainingFor milliseconds: Milliseconds
    ) async throws -> Outcome {
        guard node.clock.mayExpire(after: milliseconds) else { return .nothingDue }
        let now = node.clock.now.rawValue
        var (draft, changed) = (table.draft(), 0)
        for entry in Upkeep.manifests(of: table.contents, before: now - milliseconds.rawValue)
        where changed < Self.manifestsPerVersion {
            let manifest = try await table.manifest(entry)
            let expired = Upkeep.files(of: manifest, before: now - milliseconds.rawValue)
            guard !expired.isEmpty else { continue }
            draft = await changing(draft, of: table) {
                $0.rewrite(entry, manifest, removing: expired)
            }
            changed += 1
        }
        let outdated = table.contents.metadata.snapshots(
            outdatedBy: now - rules.graceMilliseconds.rawValue
        )
        guard changed > 0 || outdated > 0 else { return .nothingDue }
        try await table.commit(draft, as: changed > 0 ? .delete : .replace)
        return .committed
    }

    private func merge(_ files: [DataFile], of reader: TableReader) async throws -> ByteSlice {
        var inputs: [ByteSlice] = []
        for each in files {
            inputs.append(
                try await reader.folder.read(each.file, at: each.key, limit: Int(each.byteCount))
            )
        }
        return try await reader.worker.run { [inputs] in Result { try ParquetFile.merged(inputs) } }
            .get()
    }

    /// Encoding a manifest is too slow for an event loop.
    private func changing(
        _ draft: VersionDraft,
        of table: OpenTable,
        _ change: @escaping @Sendable (inout VersionDraft) -> Void
    ) async -> VersionDraft {
        await table.reader.worker.run {
            var draft = draft
            change(&draft)
            return draft
        }
    }
}
