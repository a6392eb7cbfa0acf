import Bytes
import KafkaProtocol
import Platform

/// A leader's report that extents are in the bucket, as a Raft entry carries it.
///
///     term i32, log start i64, extents
package struct UploadCommand: Sendable, Equatable, BinaryCodable {
    /// The term in which the upload began.
    package var term: LeaderEpoch
    /// The leader's log start; before a log is tiered, each replica applies retention by itself.
    package var logStart: Offset
    /// The extents, which continue the remote log or replace its extents for their offsets.
    package var extents: [RemoteExtent]

    package init(term: LeaderEpoch, logStart: Offset, extents: [RemoteExtent]) {
        self.term = term
        self.logStart = logStart
        self.extents = extents
    }

    package static let layout = Layout(
        Self.init(term:logStart:extents:),
        fields: Field(\.term),
        Field(\.logStart),
        Field(\.extents, as: .extents)
    )
}

/// A partition's extents in the bucket, which are the same on every replica at the same Raft index.
///
/// A checkpoint may hold this value as of a later entry than its segments, so it ignores entries
/// that it has already applied.
///
///     version u8 = 1, Raft index u64, start i64 (-1: not tiered), extents
package struct RemoteLog: Sendable, Equatable {
    /// A leader stops uploading at this many extents, because a snapshot lists them all.
    package static let maxExtents = 1 << 21

    /// The last Raft entry that changed this value.
    package private(set) var raftIndex: UInt64 = 0
    /// The replicated start of the log; `nil` before the first upload, and after tiering has ended.
    package private(set) var start: Offset?
    /// The extents, contiguous from ``start`` on; the first may begin below it.
    package private(set) var extents: [RemoteExtent] = []
    /// The sum over ``extents``.
    package private(set) var byteCount = 0

    package init() {}

    package var isTiered: Bool { start != nil }

    /// Below this offset every record is in the bucket or deleted.
    package var end: Offset { extents.last?.offsets.upperBound ?? start ?? .zero }

    /// The extents from the one that holds `offset` on.
    package func extents(from offset: Offset) -> ArraySlice<RemoteExtent> {
        extents[extents.firstPosition { $0.offsets.upperBound > offset }...]
    }

    /// Accepts the extents if the entry's leader uploaded them, and they leave no gap.
    mutating func apply(
        _ command: UploadCommand,
        raftIndex index: UInt64,
        term: LeaderEpoch,
        logEnd: Offset
    ) {
        guard index > raftIndex, command.term == term,
            let base = command.extents.first?.offsets.lowerBound,
            let next = command.extents.last?.offsets.upperBound,
            next <= logEnd, (.zero...logEnd).contains(command.logStart),
            base <= max(end, command.logStart)
        else { return }
        let first = extents.firstPosition { $0.offsets.upperBound > base }
        let last = extents.firstPosition { $0.offsets.lowerBound >= next }
        let replaced = extents[first..<last]
        let before = replaced.first?.clamped(to: .zero..<base)
        let after = replaced.last?.clamped(to: next..<Offset(.max))
        replace(
            first..<last,
            with: (before.map { [$0] } ?? []) + command.extents + (after.map { [$0] } ?? [])
        )
        moveStart(to: command.logStart, raftIndex: index)
    }

    mutating func deleteRecords(before offset: Offset, raftIndex index: UInt64) {
        if isTiered, index > raftIndex { moveStart(to: offset, raftIndex: index) }
    }

    /// Forgets all extents.
    mutating func endTiering(raftIndex index: UInt64) {
        guard isTiered, index > raftIndex else { return }
        replace(extents.indices, with: [])
        (start, raftIndex) = (nil, index)
    }

    /// Takes over the extents of a recovery point; without any, the log is not tiered yet.
    mutating func restore(_ saved: [RemoteExtent], raftIndex index: UInt64) {
        guard let first = saved.first else { return }
        replace(extents.indices, with: saved)
        (start, raftIndex) = (first.offsets.lowerBound, index)
    }

    /// Rewinds after the entries after `index` were lost; other entries will reuse their indices.
    mutating func rewind(to index: UInt64) { raftIndex = min(raftIndex, index) }

    private mutating func moveStart(to offset: Offset, raftIndex index: UInt64) {
        let moved = max(start ?? .zero, offset)
        replace(0..<extents.firstPosition { $0.offsets.upperBound > moved }, with: [])
        (start, raftIndex) = (moved, index)
    }

    private mutating func replace(_ range: Range<Int>, with new: [RemoteExtent]) {
        for extent in extents[range] { byteCount -= extent.byteCount }
        for extent in new { byteCount += extent.byteCount }
        extents.replaceSubrange(range, with: new)
    }

    /// `nil` for a log that was never tiered.
    package func encoded(withExtents: Bool = true) -> ByteSlice? {
        guard raftIndex > 0 else { return nil }
        let extents = withExtents ? extents : []
        var out = ByteWriter(capacity: 32 + 72 * extents.count)
        out.write(UInt8(1))
        out.write(raftIndex)
        out.write(start?.rawValue ?? -1)
        extents.write(to: &out)
        return out.finishContiguous()
    }

    package init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        let version: UInt8 = try reader.read()
        guard version == 1 else { throw .unsupportedVersion(Int16(version)) }
        raftIndex = try reader.read()
        let stated = Offset(try reader.read())
        start = stated >= .zero ? stated : nil
        try load([RemoteExtent](from: &reader))
        guard stated.rawValue < 1 << 62 else {
            throw .invalidLength(stated.rawValue)
        }
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
    }

    /// Takes the stored extents of a log that is being decoded.
    mutating func load(_ stored: [RemoteExtent]) throws(MalformedBytes) {
        let first = start ?? Offset(-1)
        guard stored.first?.offsets.contains(first) ?? true,
            zip(stored, stored.dropFirst()).allSatisfy({
                $0.offsets.upperBound == $1.offsets.lowerBound
            })
        else { throw .invalidLength(first.rawValue) }
        replace(extents.indices, with: stored)
    }
}

extension RemoteLog {
    /// Whether the bucket has these offsets exactly as they were produced.
    ///
    /// Below a compaction's `upTo`, the bucket and a replica may be cleaned differently.
    package func hasOriginals(of offsets: Range<Offset>, _ compaction: CompactionState) -> Bool {
        guard let start, offsets.upperBound <= end else { return false }
        return max(start, offsets.lowerBound) >= compaction.upTo
    }
}
