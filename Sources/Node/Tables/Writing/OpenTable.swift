import Bytes
import ClusterMetadata
import ControlPlane
import Iceberg
import NodeCore
import Platform

/// A table during one round of its writer: its head as read from the store, and the commits on it.
///
/// A commit writes the version's files, has the controller accept it, and then publishes it.
struct OpenTable {
    private(set) var progress: TableProgress
    private(set) var contents: TableContents
    let reader: TableReader
    private let name: String
    private let node: TableNode
    private var cached: [TableFile: Manifest] = [:]

    init(_ table: TopicTable, in folder: TableFolder, on node: TableNode) async throws {
        (name, progress, self.node) = (table.folder, table.progress, node)
        reader = TableReader(folder: folder, worker: node.workers.next())
        guard let head = progress.head else {
            var generator = SeededGenerator(seed: UInt64(node.workers.nextAttempt()))
            let metadata = TableMetadata(at: folder.location, using: &generator)
            contents = TableContents(metadata: metadata, manifests: [])
            return
        }
        let metadata = try await reader.metadata(of: head)
        let manifests = try await reader.manifests(
            of: metadata.snapshots[metadata.snapshots.count - 1]
        )
        contents = TableContents(metadata: metadata, manifests: manifests)
    }

    func manifest(_ entry: ManifestFile) async throws -> Manifest {
        if let known = cached[entry.file] { return known }
        return try await reader.manifest(entry)
    }

    func draft() -> VersionDraft {
        let totals = progress.totals
        return VersionDraft(
            after: contents,
            totals: .init(
                rows: totals.rows,
                errorRows: totals.errorRows,
                files: totals.files,
                bytes: totals.bytes
            ),
            attempt: node.workers.nextAttempt(),
            at: reader.folder.location
        )
    }

    /// Commits the version together with `read`, which has the positions after its rows.
    mutating func commit(
        _ draft: VersionDraft,
        as operation: Snapshot.Operation,
        read: TableProgress? = nil
    ) async throws {
        let (rules, time) = (node.options.upkeep, node.clock.timestamp)
        let version = await reader.worker.run { draft.finish(operation, at: time, rules) }
        let (file, totals) = (version.metadataFile, version.totals)
        let json = version.objects[version.objects.count - 1].bytes
        let publication = Publication(folder: reader.folder)
        try await reader.folder.write(version.objects)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .tablePublishedEarly {
            try await publication.publish(json, as: file.version)
        }
        #endif
        CoverageMark.tableFilesWritten.hit()
        var next = read ?? progress
        let now = node.clock.now
        next.advance(
            to: TableVersion(
                number: file.version,
                attempt: file.attempt,
                checksum: file.checksum,
                time: now
            ),
            grace: rules.graceMilliseconds
        )
        if progress.head != nil, progress.location != reader.folder.location { next.movedAt = now }
        next.location = reader.folder.location
        next.totals = .init(
            rows: totals.rows,
            errorRows: totals.errorRows,
            files: totals.files,
            bytes: totals.bytes
        )
        progress = try await node.cluster.commit(next, to: name)
        (contents, cached) = (version.contents, version.manifests)
        node.commits.increment()
        CoverageMark.tableCommitted.hit()
        try await publication.publish(json, as: file.version)
    }
}

extension ClusterState {
    /// Commits the progress with the next revision, and returns it.
    func commit(_ progress: TableProgress, to folder: String) async throws -> TableProgress {
        var next = progress
        next.revision += 1
        let result = try await metadata.write(
            MetadataCommand(.table(.commit(folder: folder, next)))
        )
        if case .refused = result { CoverageMark.tableCommitRefused.hit() }
        try result.requireDone()
        return next
    }
}
