import KafkaProtocol
import Platform

/// Files in a partition's directory that look like the log's, and that its checkpoint does not
/// name.
///
/// Each kind names a possible cause of the files. That explanation holds only if the checkpoint is
/// the newest one, which the Raft log knows. With an older or missing checkpoint, the files may be
/// the only copy of their records. So opening a log deletes nothing, and its owner decides before
/// the first flush.
package struct Leftovers: Sendable {
    private static let suffixes = ["log", "index", "timeindex"]

    /// Left by retention, a rewrite, a snapshot or a removal, finished or not.
    package private(set) var obsolete: [String] = []
    /// Segments beyond the checkpoint, as a direct write or an interrupted flush leaves them.
    package private(set) var unflushed: [String] = []
    /// Files that no operation of the log explains.
    package private(set) var unknown: [String] = []

    /// Lists the directory; `isOwn` says whether it belongs to this partition's topic; blocks.
    init(
        beside checkpoint: Checkpoint,
        in directory: PartitionDirectory,
        isOwn: Bool = true
    ) throws(FileError) {
        let (top, files) = (directory.path, directory.files)
        var named = Set(checkpoint.paths(in: directory))
        // The next flush writes its checkpoint there.
        if directory.hasCheckpoint { named.insert(top + "/" + Checkpoint.temporaryName) }
        named.formUnion([directory.identityPath, top + "/" + Checkpoint.fileName])
        let home = directory.segments(ofSnapshot: checkpoint.snapshotIndex).path
        let start = checkpoint.segments.first?.baseOffset ?? checkpoint.logEndOffset
        let isRewritten = checkpoint.segments.contains { $0.generation > 0 }
        for folder in home == top ? [top] : [top, home] where files.exists(folder) {
            for name in try files.list(folder) {
                let path = folder + "/" + name
                guard path != home, !named.contains(path) else { continue }
                if let (base, generation) = Self.segment(named: name) {
                    if !isOwn || folder != home || generation > 0 || base < start {
                        obsolete.append(path)
                    } else if base >= checkpoint.logEndOffset {
                        unflushed.append(path)
                    } else if isRewritten {
                        obsolete.append(path)
                    } else {
                        unknown.append(path)
                    }
                } else if Self.isWorkFile(name) || AbortedFile.isName(name)
                    || ExtentFile.isName(name)
                {
                    obsolete.append(path)
                } else if Self.suffixes.contains(where: { name.hasSuffix("." + $0) }) {
                    unknown.append(path)
                }
            }
        }
    }

    /// Adds the `partition.metadata` of another topic, whose removal did not finish.
    mutating func add(foreignIdentity path: String) { obsolete.append(path) }

    /// Removes from the lists the files of a segment that references in the write-ahead log name.
    mutating func keep(_ files: SegmentFiles) {
        let paths = [files.logPath, files.indexPath, files.timeIndexPath]
        obsolete.removeAll(where: paths.contains)
        unflushed.removeAll(where: paths.contains)
        unknown.removeAll(where: paths.contains)
    }

    package var isEmpty: Bool { obsolete.isEmpty && unflushed.isEmpty && unknown.isEmpty }

    /// Whether the file holds only records that retention has dropped, whatever the checkpoint.
    package static func isSpare(_ path: String) -> Bool { path.hasSuffix(SpareSegments.suffix) }

    /// Whether a log writes files of this name.
    static func isLogFile(_ name: String) -> Bool {
        segment(named: name) != nil || isWorkFile(name) || AbortedFile.isName(name)
            || ExtentFile.isName(name)
    }

    /// A file that is about to be renamed, or the directory of a snapshot.
    private static func isWorkFile(_ name: String) -> Bool {
        let prefix = PartitionDirectory.snapshotPrefix
        return name.hasSuffix(".tmp")
            || (name.hasPrefix(prefix) && UInt64(name.dropFirst(prefix.count)) != nil)
    }

    /// Parses the names that ``SegmentFiles`` gives.
    static func segment(named name: String) -> (base: Offset, generation: UInt32)? {
        let parts = name.split(separator: ".", omittingEmptySubsequences: false)
        guard (2...3).contains(parts.count), suffixes.contains(String(parts[parts.count - 1])),
            parts[0].utf8.count == 20, let base = Int64(parts[0]), base >= 0,
            let generation = parts.count == 3 ? UInt32(parts[1]) : 0
        else { return nil }
        return (Offset(base), generation)
    }

    /// Deletes the obsolete and the unflushed files; blocks.
    package func removeExplained(_ files: FileSystem) throws(FileError) {
        for path in obsolete + unflushed { try files.removeTree(path) }
    }
}
