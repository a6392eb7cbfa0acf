import Bytes

/// A request to the leader of a compacted partition, or of its copy.
///
///     step u8, Raft group u64, offset i64
struct CopyCall: Sendable, Equatable {
    enum Step: UInt8, Sendable {
        /// Of a source: the batches from the offset on, hidden ones too.
        case read = 1
        /// Of a source: its offsets, once a majority has confirmed the leader.
        case inspect = 2
        /// Of a copy: to copy up to the offset.
        case advance = 3
        /// Of a copy: to copy the rest, and to become an ordinary log.
        case finish = 4
    }

    let step: Step
    let group: UInt64
    var offset: Int64 = 0
}

extension CopyCall {
    func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 17)
        writer.write(step.rawValue)
        writer.write(group)
        writer.write(offset)
        return writer.finishContiguous()
    }

    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        let tag: UInt8 = try reader.read()
        guard let step = Step(rawValue: tag) else { throw .unsupportedVersion(Int16(tag)) }
        self.init(step: step, group: try reader.read(), offset: try reader.read())
        guard offset >= 0 else { throw .invalidLength(offset) }
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
    }
}

/// What a leader has committed, in response to a ``CopyCall``.
///
///     start i64, visible start i64, end i64, compacted before i64, lost before i64,
///     is finished u8, then the batches
struct CopyReport: Sendable {
    /// With the hidden records.
    var start: Int64 = 0
    var visibleStart: Int64 = 0
    /// Of a copy: where the source's batches end.
    var end: Int64 = 0
    /// Of a source: how far its compaction is decided.
    var compactedBefore: Int64 = 0
    /// Of a copy: it was restored from a recovery point without the records below.
    var lostBefore: Int64 = 0
    var isFinished = false
    var records = ByteSlice()
}

extension CopyReport {
    func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 41 + records.count)
        for offset in [start, visibleStart, end, compactedBefore, lostBefore] {
            writer.write(offset)
        }
        writer.write(UInt8(isFinished ? 1 : 0))
        writer.write(records)
        return writer.finishContiguous()
    }

    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        start = try reader.read()
        visibleStart = try reader.read()
        end = try reader.read()
        compactedBefore = try reader.read()
        lostBefore = try reader.read()
        isFinished = try reader.read(UInt8.self) != 0
        records = try reader.readSlice(reader.remaining)
        guard 0 <= start, start <= visibleStart, visibleStart <= end, compactedBefore >= 0,
            lostBefore >= 0
        else { throw .invalidLength(start) }
    }
}
