/// Why a part of the log cannot be read now.
public enum RaftLogReadError: Error, Sendable, Equatable {
    /// The entries are below the first index because a snapshot replaced them.
    case compacted
    /// The entries are being loaded; call `RaftNode.onLogReadable()` once they can be read.
    case temporarilyUnavailable
    /// The index is beyond the end of the log.
    case beyondLastIndex
}

/// Read access to the durable log of a ``RaftNode``.
///
/// When `RaftNode.onPersisted` is called for a Ready, the reader must reflect that Ready and all
/// earlier ones: it returns their entries and snapshot, and not the entries that those replaced.
/// The node reads entries that are still being written from its own memory.
public protocol RaftLogReader: AnyObject {
    /// The index of the first entry, or `lastIndex + 1` if the log is empty.
    var firstIndex: LogIndex { get }

    /// The index of the last entry or, if there is none, of the snapshot that the log starts from.
    var lastIndex: LogIndex { get }

    /// Returns the term of the entry at `index`, which may be `firstIndex - 1`.
    func term(at index: LogIndex) throws(RaftLogReadError) -> Term

    /// Returns entries from the start of `range`, as many as fit in `maxBytes`.
    ///
    /// The result may have fewer entries than requested, but it must have at least one, even if
    /// that entry exceeds `maxBytes`.
    func entries(
        in range: Range<LogIndex>,
        maxBytes: Int
    ) throws(RaftLogReadError) -> [RaftEntry]

    /// Returns the kind of an entry, which a log may know without loading the entry.
    func kind(at index: LogIndex) throws(RaftLogReadError) -> RaftEntry.Kind

    /// Returns the latest snapshot, for a follower that is behind the first index.
    func snapshot() throws(RaftLogReadError) -> Snapshot
}

extension RaftLogReader {
    public func kind(at index: LogIndex) throws(RaftLogReadError) -> RaftEntry.Kind {
        let entries = try entries(in: index..<(index + 1), maxBytes: 1)
        guard let entry = entries.first else { throw .temporarilyUnavailable }
        return entry.kind
    }

    /// Returns `commit`, or a later commit index that follows from the log itself.
    ///
    /// A membership change is proposed only after the previous change is applied, so each change in
    /// the log proves that the previous one is committed. A replica that lost its commit index
    /// needs this: with a membership that is two changes old, it could be elected by voters that do
    /// not overlap any current majority.
    func lastChangeKnownCommitted(after commit: LogIndex) throws(RaftLogReadError) -> LogIndex {
        var known = commit
        var pending: LogIndex?
        var index = commit + 1
        let last = lastIndex
        while index <= last {
            if try kind(at: index) == .configuration {
                if let pending { known = pending }
                pending = index
            }
            index = index + 1
        }
        return known
    }
}
