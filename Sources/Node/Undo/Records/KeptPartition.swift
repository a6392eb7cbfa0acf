import Bytes
import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogStorage
import Mirroring
import NodeCore
import Platform

/// A leader's report on the records that its partition has.
package struct KeptPartition: Sendable, Equatable, BinaryCodable {
    /// The records that one act has hidden, whether the log still has them or not.
    package struct Hidden: Sendable, Equatable {
        package var act: Int64
        package var offsets: Range<Offset>
    }

    /// The records that the log has, hidden or not.
    package var offsets: Range<Offset>
    package var bytes: Int64
    /// Oldest first; they do not overlap.
    package var hidden: [Hidden] = []
    /// The part of ``bytes`` below the start that clients see; an estimate.
    package var hiddenBytes: Int64 = 0
    /// Hidden records were dropped for a reason other than retention, such as a full disk.
    package var hasDroppedEarly = false
    package var hasOpenTransactions = false
    package var isTiered = false
    /// The link that last wrote the partition, or zero.
    package var linkID = KafkaUUID.zero
    /// Below this offset, compaction may have removed jobs since the acts of the queue in question.
    var jobsCompactedBefore: Offset = 0

    package static let layout = Layout(
        { Self(offsets: $0, bytes: $1) },
        fields: Field(\.offsets, as: offset.range),
        Field(\.bytes, as: amount)
    )
    .then(\.hiddenBytes, as: amount)
    .then(\.hasDroppedEarly)
    .then(\.hasOpenTransactions)
    .then(\.isTiered)
    .then(\.linkID)
    .then(\.hidden, as: .list(hidden, count: .uint16))

    static let level5Layout = layout.then(\.jobsCompactedBefore, as: offset)

    private static let amount = Int64.layout.within(0..<1 << 62)
    private static let offset = amount.typed(as: Offset.self)
    private static let hidden = Layout(
        Hidden.init,
        fields: Field(\.act),
        Field(\.offsets, as: offset.range)
    )
}

extension KeptPartition {
    /// The first offset that clients would see if these acts were undone.
    func visibleStart(without acts: [Int64] = []) -> Offset {
        hidden.reduce(offsets.lowerBound) {
            acts.contains($1.act) ? $0 : max($0, $1.offsets.upperBound)
        }
    }

    func offsets(returningWith acts: [Int64]) -> Range<Offset> {
        visibleStart(without: acts)..<visibleStart()
    }

    init(_ log: PartitionLog) {
        let (start, end) = (log.logStartOffset, log.logEndOffset)
        self.init(
            offsets: start..<end,
            bytes: Int64(log.estimatedBytes(of: start..<end))
        )
        // A shortened retention keeps hiding records past later acts, whose undo brings none of
        // them back.
        var first = Offset.zero
        for entry in log.hidden.entries {
            let own = entry.offsets.clamped(to: first..<Offset.max)
            hidden.append(Hidden(act: entry.act, offsets: own))
            first = own.upperBound
        }
        hiddenBytes = Int64(log.estimatedBytes(of: start..<log.visibleStartOffset))
        hasDroppedEarly = log.hidden.entries.contains {
            $0.offsets.lowerBound < log.hidden.droppedBefore
        }
        hasOpenTransactions = !log.producers.transactions.open.isEmpty
        isTiered = log.remote.isTiered
        linkID = log.mirror?.linkID ?? .zero
    }
}
