import Bytes
import KafkaProtocol
import KafkaWire

/// What a partition remembers of the link that writes it, or wrote it last.
///
/// A command carries the whole value.
///
///     stage u8, link uuid, origin i64, start i64, source epoch i32, complete at i64,
///     from stage 1 on a ``MirrorPromotion``, and a ``MirrorHistory`` unless that is empty
package struct MirrorCheckpoint: Sendable, Equatable {
    package enum Stage: Sendable, Equatable {
        case copying
        /// No mirrored batch follows, only abort markers.
        case aborting(MirrorPromotion)
        /// The source's producers are forgotten.
        case promoted(MirrorPromotion)
    }

    package var stage = Stage.copying
    package let linkID: KafkaUUID
    /// The first offset that the link asked the source for.
    package let origin: Int64
    /// The log keeps nothing below: ``origin``, or 0 if it had its own records up to there.
    package let start: Int64
    /// A leader epoch of the source that lasted at least until the log's end; -1 if unknown.
    package var sourceEpoch: Int32 = -1
    /// Milliseconds since 1970.
    ///
    /// The log has every tombstone and marker that it needs of those that the source had then.
    package var completeAt: Int64
    /// Empty below feature level 4.
    package var history = MirrorHistory()

    package init(linkID: KafkaUUID, origin: Int64, start: Int64 = 0, completeAt: Int64) {
        self.linkID = linkID
        self.origin = origin
        self.start = start
        self.completeAt = completeAt
    }

    package var isPromoted: Bool { if case .promoted = stage { true } else { false } }

    package var promotion: MirrorPromotion? {
        switch stage {
        case .copying: nil
        case .aborting(let promotion), .promoted(let promotion): promotion
        }
    }

    /// Where the promotion may have cut an epoch of the source short; `nil` if it has not.
    ///
    /// Epoch 0 is also what kafka-go and sarama commit with any later offset, so it counts only if
    /// the mirror has seen no later epoch.
    func end(ofSourceEpoch epoch: Int32) -> Int64? {
        epoch == 0 && sourceEpoch > 0 ? nil : promotion?.offset
    }

    func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 64)
        writer.write(UInt8(isPromoted ? 2 : promotion == nil ? 0 : 1))
        writer.write(linkID)
        writer.write(origin)
        writer.write(start)
        writer.write(sourceEpoch)
        writer.write(completeAt)
        promotion?.write(to: &writer)
        if history != MirrorHistory() { history.write(to: &writer) }
        return writer.finishContiguous()
    }

    package init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        let tag: UInt8 = try reader.read()
        linkID = try reader.readUUID()
        origin = try reader.read()
        start = try reader.read()
        sourceEpoch = try reader.read()
        completeAt = try reader.read()
        switch tag {
        case 0: break
        case 1: stage = .aborting(try MirrorPromotion(from: &reader))
        case 2: stage = .promoted(try MirrorPromotion(from: &reader))
        default: throw .unsupportedVersion(Int16(tag))
        }
        if reader.remaining > 0 { history = try MirrorHistory(from: &reader) }
        guard origin >= 0, completeAt >= 0 else { throw .invalidLength(origin) }
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
    }
}

/// What decides whether a mirror may follow its source's log, and its start.
///
///     leader epoch i32, diverged at i64, hidden before i64, undone at i64, must compare u8,
///     doubt before i64, gap from i64, gap to i64
package struct MirrorHistory: Sendable, Equatable {
    /// An epoch in which the source was found to continue the log; -1 if none is recorded.
    package var leaderEpoch: Int32 = -1
    /// The log's end when the source was last found not to continue it.
    package var divergedAt: Int64 = 0
    /// The start of the source up to which records were hidden under an act.
    package var hiddenBefore: Int64 = 0
    /// When a leader first saw those records visible again, in milliseconds since 1970; or 0.
    package var undoneAt: Int64 = 0
    /// The source has diverged, and has not been found to have the log's records since.
    package var mustCompare = false
    /// The records below may lack a tombstone, until a ``TombstoneAudit`` shows that they do not.
    package var doubtBefore: Int64 = 0
    /// The latest offsets that the source deleted before they were copied.
    package var gap: Range<Int64>?

    package init() {}

    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(leaderEpoch)
        writer.write(divergedAt)
        writer.write(hiddenBefore)
        writer.write(undoneAt)
        writer.write(UInt8(mustCompare ? 1 : 0))
        writer.write(doubtBefore)
        writer.write(gap?.lowerBound ?? 0)
        writer.write(gap?.upperBound ?? 0)
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        leaderEpoch = try reader.read()
        divergedAt = try reader.read()
        hiddenBefore = try reader.read()
        undoneAt = try reader.read()
        guard undoneAt >= 0 else { throw .invalidLength(undoneAt) }
        mustCompare = try reader.read(UInt8.self) != 0
        doubtBefore = try reader.read()
        let (first, end): (Int64, Int64) = (try reader.read(), try reader.read())
        guard 0 <= first, first <= end else { throw .invalidLength(first) }
        gap = first < end ? first..<end : nil
    }
}

/// Where a partition stopped being a mirror, and what that aborted.
///
///     offset i64, highest producer id i64, aborted count u32, listed u16,
///     then per listed transaction: producer id i64, first offset i64
package struct MirrorPromotion: Sendable, Equatable {
    package struct Transaction: Sendable, Equatable {
        package let producerID: Int64
        package let firstOffset: Int64

        package init(producerID: Int64, firstOffset: Int64) {
            self.producerID = producerID
            self.firstOffset = firstOffset
        }
    }

    /// The list stays in every later checkpoint.
    package static let maxListed = 100

    /// The end of the mirrored batches; the abort markers follow.
    package let offset: Int64
    /// -1 if the log never had a producer.
    package let highestProducerID: Int64
    package let abortedCount: Int
    /// The oldest ``maxListed`` of them.
    package let aborted: [Transaction]

    package init(offset: Int64, highestProducerID: Int64, aborted: [Transaction]) {
        self.offset = offset
        self.highestProducerID = highestProducerID
        abortedCount = aborted.count
        self.aborted = Array(aborted.prefix(Self.maxListed))
    }

    package func write(to writer: inout ByteWriter) {
        writer.write(offset)
        writer.write(highestProducerID)
        writer.write(UInt32(abortedCount))
        writer.write(UInt16(aborted.count))
        for transaction in aborted {
            writer.write(transaction.producerID)
            writer.write(transaction.firstOffset)
        }
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        offset = try reader.read()
        highestProducerID = try reader.read()
        abortedCount = Int(try reader.readUInt32())
        var listed: [Transaction] = []
        for _ in 0..<(try reader.readUInt16()) {
            listed.append(
                Transaction(producerID: try reader.read(), firstOffset: try reader.read())
            )
        }
        aborted = listed
    }
}
