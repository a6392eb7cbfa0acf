/// The chunks of one snapshot that were sent and are not acknowledged.
///
/// A follower acknowledges a chunk once it has written it, so a slow disk shrinks the window as a
/// slow link does.
struct SnapshotWindow {
    /// The maximum number of chunks in flight, which also bounds a follower's queue.
    static let maxChunks = 8
    private static let firstChunkBytes = 16 << 10

    private struct Chunk {
        let end: UInt64
        /// The total bytes in flight just after this chunk was sent.
        let inFlight: Int
        let sentAt: Int64
    }

    /// The number of bytes that the follower has.
    private(set) var received: UInt64
    /// Where the next chunk begins.
    private(set) var next: UInt64
    private(set) var hasSentLast = false
    /// Oldest first.
    private var chunks: [Chunk] = []
    private var limit = CatchUpWindow()
    /// The offset since which the follower has skipped no bytes.
    private var runStart: UInt64

    init(from offset: UInt64) { (received, next, runStart) = (offset, offset, offset) }

    /// The size of the next chunk for a follower that may skip it.
    ///
    /// Chunks start small, or each snapshot would waste a few full chunks that the follower already
    /// has.
    var growingChunkBytes: Int { max(Self.firstChunkBytes, 7 * Int(min(next - runStart, 1 << 30))) }

    func takesChunk(isPipelined: Bool) -> Bool {
        guard !hasSentLast else { return false }
        return chunks.isEmpty
            || isPipelined && chunks.count < Self.maxChunks && next - received < limit.bytes
    }

    mutating func sent(_ count: Int, isLast: Bool, now: Int64) {
        next += UInt64(count)
        hasSentLast = isLast
        chunks.append(Chunk(end: next, inFlight: Int(next - received), sentAt: now))
    }

    /// Records the follower's offset, which may jump ahead (skipped bytes) or back (lost bytes).
    mutating func acknowledged(_ offset: UInt64, now: Int64) {
        guard offset >= received else { return self = Self(from: offset) }
        if let chunk = chunks.first(where: { $0.end == offset }) {
            limit.acknowledged(
                Int(offset - received),
                of: chunk.inFlight,
                after: now - chunk.sentAt
            )
        }
        if offset > next { runStart = offset }
        chunks.removeAll { $0.end <= offset }
        (received, next) = (offset, max(next, offset))
    }
}
