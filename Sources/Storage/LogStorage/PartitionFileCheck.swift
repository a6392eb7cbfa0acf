import Bytes
import Platform

/// Verifies the files that describe an open log, which nothing else reads before the next start.
///
/// To be performed on the worker that writes the partition's files.
package struct PartitionFileCheck: Sendable {
    package struct Findings: Sendable {
        /// The path of `partition.metadata`, if it was damaged or missing and is written again.
        package var restoredIdentity: String?
        /// The path of the checkpoint, if it is damaged or missing; the next flush can write it.
        package var damagedCheckpoint: String?
        /// The paths of files of aborted transactions that were damaged or missing, and are written
        /// again.
        package var restoredAborted: [String] = []
        /// The paths of extent files that were damaged or missing, and are written again.
        package var restoredExtents: [String] = []
    }

    private let directory: ClaimedDirectory
    private let home: SegmentDirectory
    private let remote: RemoteLog
    private let extentFiles: [ExtentFile]
    private let aborted: AbortedIndex

    /// `nil` for a log that has no checkpoint yet.
    package init?(_ log: PartitionLog) {
        guard !log.membership.isEmpty || !log.segments.isEmpty else { return nil }
        directory = log.directory
        (remote, extentFiles) = (log.checkpoint.remote, log.checkpoint.extentFiles?.files ?? [])
        home = log.directory.place.segments(ofSnapshot: log.checkpoint.snapshotIndex)
        aborted = log.checkpoint.transactions.aborted
    }

    /// Checks the files, and recreates deleted directories so that flushes and repairs can write.
    package func perform() throws(FileError) -> Findings {
        let files = directory.files
        for path in [directory.path, home.path] where !files.exists(path) {
            try files.createDirectory(path)
        }
        var findings = Findings()
        let identity = directory.identity
        // Compare only a prefix, because later versions may add lines.
        if try read(directory.place.identityPath, limit: identity.count) != identity {
            try files.replaceAtomically(directory.place.identityPath, with: identity)
            findings.restoredIdentity = directory.place.identityPath
        }
        let path = directory.path + "/" + Checkpoint.fileName
        let bytes = try read(path, limit: Checkpoint.maxBytes)
        let named = (try? Checkpoint.abortedFiles(of: bytes, in: directory.place)).map(Set.init)
        if named == nil { findings.damagedCheckpoint = path }
        // A flush in progress may have removed some of these files.
        for chunk in aborted.chunks where named?.contains(chunk.file) != false {
            let (path, expected) = (chunk.file.path(in: home), AbortedFile.encoded(chunk.entries))
            guard try read(path, limit: expected.count) != expected else { continue }
            try files.replaceAtomically(path, with: expected)
            findings.restoredAborted.append(path)
        }
        let current = try? Checkpoint.extentFiles(of: bytes, in: directory.place)
        for file in extentFiles where current?.contains(file) != false {
            let (path, expected) = (
                file.path(in: home), ExtentFile.encoded(file.extents(of: remote))
            )
            guard try read(path, limit: expected.count) != expected else { continue }
            try files.replaceAtomically(path, with: expected)
            findings.restoredExtents.append(path)
        }
        return findings
    }

    private func read(_ path: String, limit: Int) throws(FileError) -> ByteSlice {
        var file = try UncachedFile(path, expectedSize: limit, directory.files)
        return try file.bytes(at: 0, count: file.size) ?? ByteSlice()
    }
}
