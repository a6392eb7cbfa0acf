import Foundation
import Raft
import RaftRuntime

/// A durable log for small groups: it is kept in memory, and each sync replaces one file with all
/// of it.
public final class FileLogStorage: DurableRaftLogStorage {
    public let folder: URL
    private let log = MemoryLogStorage(membership: Membership())
    private let writer = DispatchQueue(label: "file-log")

    /// Opens the log in a folder, which is made if it does not exist.
    public init(folder: URL) throws {
        self.folder = folder
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        try LogFile.read(from: folder)?.restore(into: log)
    }

    public func sync(_ completion: @escaping @Sendable (Result<Void, any Error>) -> Void) {
        let file = Result { try LogFile(log) }
        writer.async { [folder] in
            completion(Result { try file.get().write(to: folder) })
        }
    }

    public var firstIndex: LogIndex { log.firstIndex }
    public var lastIndex: LogIndex { log.lastIndex }
    public var hardState: HardState { log.hardState }
    public var base: SnapshotMetadata { log.base }

    public func term(at index: LogIndex) throws(RaftLogReadError) -> Term {
        try log.term(at: index)
    }

    public func entries(
        in range: Range<LogIndex>,
        maxBytes: Int
    ) throws(RaftLogReadError) -> [RaftEntry] {
        try log.entries(in: range, maxBytes: maxBytes)
    }

    public func get(_ index: LogIndex) throws(RaftLogReadError) -> RaftEntry? { try log.get(index) }
    public func snapshot() throws(RaftLogReadError) -> Snapshot { try log.snapshot() }
    public func append(_ entries: [RaftEntry]) { log.append(entries) }
    public func setHardState(_ hardState: HardState) { log.setHardState(hardState) }
    public func truncateSuffix(from index: LogIndex) { log.truncateSuffix(from: index) }
    public func truncatePrefix(through index: LogIndex) { log.truncatePrefix(through: index) }
    public func reset(to snapshot: SnapshotMetadata) { log.reset(to: snapshot) }
}
