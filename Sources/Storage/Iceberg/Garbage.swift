/// Decides by its key whether a file in a table's folder is no longer needed.
///
/// A file that is live in a snapshot is either newer than the *floor*, the oldest snapshot that a
/// reader or a recovery point may use, or live in the floor too. So only the floor's manifests are read.
package struct Garbage: Sendable {
    package enum Verdict: Sendable, Equatable {
        case keep, delete
        /// No commit of this table can have it yet, unless the head has advanced meanwhile.
        case ahead(version: Int64)
    }

    private let head: Int64
    /// The oldest version whose metadata file is needed; 0 while all are.
    private let base: Int64
    private let floor: Int64
    /// The committed attempts, by version.
    private var attempts: [Int64: Int64] = [:]
    private var liveAtFloor: Set<TableFile> = []

    /// Without `base`, only orphans are garbage.
    ///
    /// With it, pass on the floor's files with ``keep(_:)``.
    package init(head: TableMetadata?, base: TableMetadata?) {
        self.head = head?.snapshots.last?.list.version ?? 0
        self.base = base?.snapshots.last?.list.version ?? 0
        floor = base?.snapshots.first?.list.version ?? 0
        for snapshot in (base?.snapshots ?? []) + (head?.snapshots ?? []) {
            attempts[snapshot.list.version] = snapshot.list.attempt
        }
    }

    package mutating func keep(_ files: [TableFile]) { liveAtFloor.formUnion(files) }

    /// `key` is relative to the table's folder; a name that is not ours is kept.
    package func verdict(on key: String) -> Verdict {
        if let version = PublishedMetadata.version(ofKey: key) {
            return version < base ? .delete : .keep
        }
        guard let file = TableFile(path: key) else { return .keep }
        guard file.version <= head else { return .ahead(version: file.version) }
        if let committed = attempts[file.version], committed != file.attempt { return .delete }
        guard file.kind != .metadata else { return file.version < base ? .delete : .keep }
        return file.version >= floor || liveAtFloor.contains(file) ? .keep : .delete
    }
}
