import Bytes
import KafkaProtocol
import KafkaWire
import Platform

/// A partition's durable state about the link that writes it, or wrote it last.
///
/// A command carries the whole value.
package struct MirrorCheckpoint: Sendable, Equatable, BinaryCodable {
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
    package let origin: Offset
    /// The log keeps nothing below this offset: ``origin``, or 0 if it had its own records up to
    /// there.
    package let start: Offset
    /// A leader epoch of the source that lasted at least until the log's end; -1 if unknown.
    package var sourceEpoch: LeaderEpoch = -1
    /// The time as of which the log is complete.
    ///
    /// The log has every needed tombstone and marker that the source had at that time.
    package var completeAt: WallTime
    /// Empty below feature level 4.
    package var history = MirrorHistory()

    package init(linkID: KafkaUUID, origin: Offset, start: Offset = 0, completeAt: WallTime) {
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
    func end(ofSourceEpoch epoch: LeaderEpoch) -> Offset? {
        epoch == 0 && sourceEpoch > 0 ? nil : promotion?.offset
    }

    /// The tag is the stage, whose promotion follows the other fields.
    package static let layout = Layout(cases: [
        Case(0, fields(stage: .constant(.copying))) { $0.stage == .copying },
        Case(1, fields(stage: promoting(Stage.aborting))) { !$0.isPromoted },
        Case(2, fields(stage: promoting(Stage.promoted)), where: \.isPromoted),
    ])
    .then(\.history, as: historyUnlessEmpty)
    .require({ $0.origin >= 0 && $0.completeAt >= 0 }, else: { .invalidLength($0.origin.rawValue) })

    private static let historyUnlessEmpty = Layout.trailing(MirrorHistory.layout).map(
        { $0 ?? MirrorHistory() },
        encoding: { $0 == MirrorHistory() ? nil : $0 }
    )

    private static func fields(stage: Layout<Stage>) -> Layout<Self> {
        Layout(
            { Self(linkID: $0, origin: $1, start: $2, completeAt: 0) },
            \.linkID,
            \.origin,
            \.start
        )
        .then(\.sourceEpoch)
        .then(\.completeAt)
        .then(\.stage, as: stage)
    }

    private static func promoting(
        _ stage: @escaping @Sendable (MirrorPromotion) -> Stage
    ) -> Layout<Stage> {
        MirrorPromotion.layout.map(stage) {
            switch $0 {
            case .aborting(let promotion), .promoted(let promotion): promotion
            case .copying: preconditionFailure("a mirror that is copying has no promotion")
            }
        }
    }
}

/// The state that decides whether a mirror may follow its source's log and start offset.
package struct MirrorHistory: Sendable, Equatable, BinaryCodable {
    /// An epoch in which the source was found to continue the log; -1 if none is recorded.
    package var leaderEpoch: LeaderEpoch = -1
    /// The log's end when the source was last found not to continue it.
    package var divergedAt: Offset = 0
    /// The start of the source up to which records were hidden under an act.
    ///
    /// Visible records below it stay, since they may be the only copy. A rejoin sets it for that.
    package var hiddenBefore: Offset = 0
    /// When a leader first saw those records visible again; or 0.
    package var undoneAt: ClusterTime = 0
    /// The source has diverged, and has not been found to have the log's records since.
    package var mustCompare = false
    /// Records below this offset may lack a tombstone, until a ``TombstoneAudit`` shows that they
    /// do not.
    package var doubtBefore: Offset = 0
    /// The latest offsets that the source deleted before they were copied.
    package var gap: Range<Offset>?
    /// The offsets whose records the source lost from its cache after they were copied; ascending,
    /// and empty below feature level 5.
    package var lostAtSource: [Range<Offset>] = []

    /// Beyond this many losses, the oldest two count as one.
    private static let maxLosses = 64

    package init() {}

    /// Also forgets the losses below the log's start.
    mutating func addLoss(_ offsets: Range<Offset>, logStart: Offset) {
        let earlier = lostAtSource.map { $0.clamped(to: 0..<offsets.lowerBound) }
        lostAtSource = (earlier + [offsets]).filter { !$0.isEmpty && $0.upperBound > logStart }
        guard lostAtSource.count > Self.maxLosses else { return }
        let (oldest, next) = (lostAtSource.removeFirst(), lostAtSource[0])
        lostAtSource[0] = min(oldest.lowerBound, next.lowerBound)..<next.upperBound
    }

    package static let layout = Layout.constant(Self())
        .then(\.leaderEpoch)
        .then(\.divergedAt)
        .then(\.hiddenBefore)
        .then(\.undoneAt, as: Int64.layout.nonNegative.typed(as: ClusterTime.self))
        .then(\.mustCompare, as: .nonZero)
        .then(\.doubtBefore)
        .then(\.gap, as: range)
        .then(\.lostAtSource, as: rangesUnlessEmpty)

    static let ranges: Layout<[Range<Offset>]> = Layout.list(range)
        .map({ $0.compactMap { $0 } }, encoding: { $0 })

    private static let rangesUnlessEmpty: Layout<[Range<Offset>]> = Layout.trailing(ranges)
        .map({ $0 ?? [] }, encoding: { $0.isEmpty ? nil : $0 })

    /// An empty range stands for `nil`.
    private static let range: Layout<Range<Offset>?> = Layout.pair(Offset.layout, Offset.layout)
        .require({ 0 <= $0 && $0 <= $1 }, else: { first, _ in .invalidLength(first.rawValue) })
        .map({ $0 < $1 ? $0..<$1 : nil }, encoding: { ($0?.lowerBound ?? 0, $0?.upperBound ?? 0) })
}

/// The offset at which a partition stopped being a mirror, and the transactions that this aborted.
package struct MirrorPromotion: Sendable, Equatable, BinaryCodable {
    package struct Transaction: Sendable, Equatable {
        package let producerID: Int64
        package let firstOffset: Offset

        package init(producerID: Int64, firstOffset: Offset) {
            self.producerID = producerID
            self.firstOffset = firstOffset
        }
    }

    /// The list stays in every later checkpoint.
    package static let maxListed = 100

    /// The end of the mirrored batches; the abort markers follow.
    package let offset: Offset
    /// -1 if the log never had a producer.
    package let highestProducerID: Int64
    package let abortedCount: Int
    /// The oldest ``maxListed`` aborted transactions.
    package let aborted: [Transaction]

    package static let layout = Layout(
        Self.init(offset:highestProducerID:abortedCount:aborted:),
        fields: Field(\.offset),
        Field(\.highestProducerID),
        Field(\.abortedCount, as: .uint32),
        Field(\.aborted, as: .counted(transaction, count: .uint16))
    )
    private static let transaction = Layout(Transaction.init, \.producerID, \.firstOffset)
}

extension MirrorPromotion {
    package init(offset: Offset, highestProducerID: Int64, aborted: [Transaction]) {
        self.offset = offset
        self.highestProducerID = highestProducerID
        abortedCount = aborted.count
        self.aborted = Array(aborted.prefix(Self.maxListed))
    }
}
