import ClusterMetadata
import ControlPlane
import Iceberg
import NodeCore
import Platform

/// Deletes the files of one table that no reader and no recovery point needs.
///
/// It may run beside a commit, also of another node: outdated metadata only makes it keep more.
struct TableSweep {
    /// More files of versions that were taken back wait for the next sweep.
    private static let maxLaterFiles = 10_000

    let table: TopicTable
    let node: TableNode

    /// After a rollback, the operator may return to the later state, or restore a point that has it.
    ///
    /// That state may need any file, also one that this table has merged since.
    func isPostponed() async throws -> Bool {
        guard let time = table.progress.rolledBackAt else { return false }
        let grace = node.options.rollbackGraceMilliseconds
        guard node.clock.mayExpire(after: grace), node.clock.now - time >= grace else {
            return true
        }
        return try await node.points?.heads(of: table.folder).contains { $0.pointTime < time }
            == true
    }

    /// The oldest version that must stay readable; `nil` while that is every version.
    func base() async throws -> TableVersion? {
        let grace = node.options.upkeep.graceMilliseconds
        guard node.clock.mayExpire(after: grace),
            let forReaders = table.progress.head(at: node.clock.now - grace)
        else { return nil }
        guard table.node == nil, let points = node.points else { return forReaders }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .tableIgnoresPoints { return forReaders }
        #endif
        // A point that is being written is no older than the kept ones, but without one it may be any.
        let heads = try await points.heads(of: table.folder).map(\.version)
        guard let forPoints = heads.min(by: { $0.number < $1.number }) else { return nil }
        return forPoints.number < forReaders.number ? forPoints : forReaders
    }

    /// Returns false if files may be left that a later sweep with the same base would delete.
    func run(keeping base: TableVersion?) async throws -> Bool {
        let folder = try await node.stores.folder(of: table)
        let garbage = try await garbage(in: folder, keeping: base)
        var later: [(key: String, version: Int64)] = []
        try await folder.list { keys in
            var due: [String] = []
            for key in keys {
                switch garbage.verdict(on: key) {
                case .keep: break
                case .delete: due.append(key)
                case .ahead(let version):
                    if later.count < Self.maxLaterFiles { later.append((key, version)) }
                }
            }
            if !due.isEmpty { CoverageMark.tableGarbageDeleted.hit() }
            try await folder.delete(due)
        }
        guard !later.isEmpty,
            let current = try await node.cluster.metadata.linearizableImage().tables[table.folder],
            current.keepsRows
        else { return true }
        // The next version may be under way; a later one is from before a restore or a recovery.
        let next = (current.progress.head?.number ?? 0) + 1
        try await folder.delete(later.filter { $0.version > next }.map(\.key))
        return later.count < Self.maxLaterFiles
    }

    private func garbage(
        in folder: TableFolder,
        keeping base: TableVersion?
    ) async throws -> Garbage {
        let reader = TableReader(folder: folder, worker: node.workers.next())
        guard let version = table.progress.head else { return Garbage(head: nil, base: nil) }
        let head = try await reader.metadata(of: version)
        guard let base else { return Garbage(head: head, base: nil) }
        do {
            let metadata = base == version ? head : try await reader.publishedMetadata(of: base)
            var garbage = Garbage(head: head, base: metadata)
            for entry in try await reader.manifests(of: metadata.snapshots[0]) {
                garbage.keep([entry.file] + (try await reader.manifest(entry).files.map(\.file)))
            }
            return garbage
        } catch is DamagedTable where base != version {
            // A point from before a rollback may have a version that this table does not descend from.
            return Garbage(head: head, base: nil)
        }
    }
}

extension TableProgress {
    /// A version that is no newer than the one that was the head at that time.
    func head(at time: ClusterTime) -> TableVersion? {
        (earlierHeads + (head.map { [$0] } ?? [])).last { $0.time <= time }
    }

    /// Makes `version` the head, and remembers a few heads of the last `grace` milliseconds.
    mutating func advance(to version: TableVersion, grace: Milliseconds) {
        if let head, earlierHeads.last.map({ head.time - $0.time >= grace / 6 }) ?? true {
            earlierHeads.append(head)
        }
        earlierHeads.removeFirst(earlierHeads.lastIndex { $0.time <= version.time - grace } ?? 0)
        head = version
    }
}
