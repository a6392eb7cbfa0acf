import KafkaProtocol
import Platform

/// What a partition's directory holds at a start; blocks, and reads no batch.
struct LogRecovery {
    /// `nil` for a log that has been in nothing but the write-ahead log so far.
    let checkpoint: Checkpoint?
    /// Segments whose files are missing or short.
    let damage: [SegmentDamage]
    /// There is a directory, and no checkpoint that says what its files are.
    let hasUnnamedFiles: Bool

    /// - Throws: `FileError`, or ``LogDamage`` when the checkpoint is damaged.
    init(_ directory: ClaimedDirectory) throws {
        try directory.open()
        checkpoint = try Checkpoint.read(from: directory.place)
        if let checkpoint { try Self.removeStrays(beside: checkpoint, in: directory.place) }
        damage = try (checkpoint?.segments ?? []).compactMap(Self.checkSize)
        hasUnnamedFiles = checkpoint == nil && directory.files.exists(directory.path)
    }

    private static func checkSize(_ segment: Segment) throws -> SegmentDamage? {
        let (files, path) = (segment.files.directory.files, segment.files.logPath)
        let size = files.exists(path) ? try files.open(path, .read).size() : nil
        guard size ?? 0 < segment.size else { return nil }
        return SegmentDamage(
            path: path,
            offsets: segment.offsets,
            position: 0,
            reason: size.map { "the file has \($0) of its \(segment.size) bytes" }
                ?? "the file is missing"
        )
    }

    /// Removes what a crash left beyond the checkpoint, or a snapshot that took the log's place.
    static func removeStrays(
        beside checkpoint: Checkpoint,
        in directory: PartitionDirectory
    ) throws(FileError) {
        let (top, files) = (directory.path, directory.files)
        var known: Set<String> = []
        for segment in checkpoint.segments {
            for path in [
                segment.files.logPath, segment.files.indexPath, segment.files.timeIndexPath,
            ] { known.insert(path) }
        }
        let home = directory.segments(ofSnapshot: checkpoint.snapshotIndex).path
        for name in try files.list(top) where name.hasPrefix(PartitionDirectory.snapshotPrefix) {
            let path = top + "/" + name
            if path != home { try files.removeTree(path) }
        }
        for folder in home == top ? [home] : [top, home] where files.exists(folder) {
            for name in try files.list(folder) where isSegmentFile(name) {
                let path = folder + "/" + name
                if !known.contains(path) { try files.remove(path) }
            }
        }
    }

    /// Whether a file is the log's to remove: a segment's, or one that was not finished.
    private static func isSegmentFile(_ name: String) -> Bool {
        [".log", ".index", ".timeindex", ".tmp"].contains { name.hasSuffix($0) }
    }
}
