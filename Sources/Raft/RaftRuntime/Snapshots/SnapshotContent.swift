public import Bytes
import Platform
public import Raft

/// The sending side of a snapshot, whose content is read in chunks.
///
/// The content is the state as of one entry, regardless of entries applied later. The methods are
/// called on the replica's event loop, one read at a time. Run blocking work elsewhere, and call
/// completions on that loop.
public protocol SnapshotSource: AnyObject {
    /// The index of the last entry that the snapshot covers; `term` is that entry's term.
    var index: LogIndex { get }
    var term: Term { get }
    var byteCount: UInt64 { get }
    /// An identifier that is equal only for identical content, on any node.
    ///
    /// Two snapshots of the same entry may be encoded differently, and their chunks must not be
    /// mixed.
    var contentID: UInt64 { get }

    /// Reads `count` bytes at `offset`; the range is always within the content.
    func read(
        at offset: UInt64,
        count: Int,
        _ completion: @escaping @Sendable (Result<ByteSlice, any Error>) -> Void
    )
}

/// The receiving side of a snapshot.
///
/// The methods are called on the replica's event loop, one at a time. Call completions on that
/// loop.
public protocol SnapshotSink: AnyObject {
    /// The number of bytes that the sink has, which is the offset of the next chunk.
    ///
    /// A write may advance it beyond the written bytes, if the state machine already has the
    /// following bytes from another source.
    var received: UInt64 { get }

    /// Appends bytes at offset `received`.
    ///
    /// The last write is empty if the sink already has the whole content. Fail the last write if
    /// the content is incomplete: the replica then stays unchanged, and the snapshot is sent again.
    func write(
        _ bytes: ByteSlice,
        isLast: Bool,
        _ completion: @escaping @Sendable (Result<Void, any Error>) -> Void
    )

    /// Replaces the state machine's state with the content, atomically and durably.
    ///
    /// After a crash, the state must be either the old or the new one. On success, the state
    /// machine's `lastApplied` is the snapshot's index. After a `FileError`, the old state must
    /// remain, and the installation is retried.
    func install(_ completion: @escaping @Sendable (Result<Void, any Error>) -> Void)

    /// Discards the content; no other call follows.
    func discard()
}

/// A state machine whose snapshot is its log, and so grows while it is sent.
package protocol LogStateMachine: StateMachine {
    /// The number of bytes appended since the state machine was opened.
    var appendedBytes: Int { get }
    /// Whether every replica queues a chunk that arrives during a write; release 0.3.0 drops it.
    var pipelinesSnapshots: Bool { get }
}

extension StateMachine {
    public func openSnapshot(
        lastIndex: LogIndex,
        lastTerm: Term
    ) throws -> any SnapshotSource {
        MemorySnapshotSource(
            index: lastIndex,
            term: lastTerm,
            content: try snapshot(lastIndex: lastIndex, lastTerm: lastTerm)
        )
    }

    public func makeSnapshotSink(_ metadata: SnapshotMetadata) throws -> any SnapshotSink {
        MemorySnapshotSink(self, lastIndex: metadata.index, lastTerm: metadata.term)
    }
}

/// A snapshot source whose whole content is in memory.
public final class MemorySnapshotSource: SnapshotSource {
    public let index: LogIndex
    public let term: Term
    private let content: ByteSlice
    public let contentID: UInt64

    public init(index: LogIndex, term: Term, content: ByteSlice) {
        self.index = index
        self.term = term
        self.content = content
        let checksum = content.withUnsafeBytes { CRC32C.checksum($0) }
        contentID = UInt64(checksum) << 32 | UInt64(content.count) & 0xffff_ffff
    }

    public var byteCount: UInt64 { UInt64(content.count) }

    public func read(
        at offset: UInt64,
        count: Int,
        _ completion: @escaping @Sendable (Result<ByteSlice, any Error>) -> Void
    ) {
        let start = Int(offset)
        precondition(start + count <= content.count, "\(start) + \(count) of \(content.count)")
        completion(.success(content[start..<start + count]))
    }
}

/// Collects a snapshot in memory and passes it to `restore` as a whole.
final class MemorySnapshotSink: SnapshotSink {
    private let stateMachine: any StateMachine
    private let lastIndex: LogIndex
    private let lastTerm: Term
    private var content: [UInt8] = []

    init(_ stateMachine: any StateMachine, lastIndex: LogIndex, lastTerm: Term) {
        self.stateMachine = stateMachine
        self.lastIndex = lastIndex
        self.lastTerm = lastTerm
    }

    var received: UInt64 { UInt64(content.count) }

    func write(
        _ bytes: ByteSlice,
        isLast: Bool,
        _ completion: @escaping @Sendable (Result<Void, any Error>) -> Void
    ) {
        content.append(contentsOf: bytes.array)
        completion(.success(()))
    }

    func install(_ completion: @escaping @Sendable (Result<Void, any Error>) -> Void) {
        completion(
            Result {
                try stateMachine.restore(
                    ByteSlice(content),
                    lastIndex: lastIndex,
                    lastTerm: lastTerm
                )
            }
        )
    }

    func discard() { content = [] }
}

extension Snapshot {
    /// The ``SnapshotSource/contentID`` of the offered snapshot, decoded from the payload.
    ///
    /// The payload is big-endian. An empty payload gives 0, and more than 8 bytes give `nil`.
    public var contentID: UInt64? {
        guard payload.count <= 8 else { return nil }
        return ByteSlice(payload).array.reduce(0) { $0 << 8 | UInt64($1) }
    }

    init(metadata: SnapshotMetadata, contentID: UInt64) {
        let bytes = withUnsafeBytes(of: contentID.bigEndian) { Array($0) }
        self.init(metadata: metadata, payload: RaftPayload(copying: bytes))
    }
}
