import Bytes
import ClusterMetadata
import KafkaProtocol
import KafkaWire
import Mirroring
import Platform

/// Asks a node for a step on the partitions of a link that it leads.
package struct MirrorCall: Sendable, Equatable, BinaryCodable {
    /// The numbers are on the wire.
    enum Step: UInt8, Sendable, CaseIterable {
        case status = 1
        /// Compares the last records with the source's.
        case compare = 2
        case promote = 3
        /// Makes a rejoining partition a mirror, if it ends at its promotion offset.
        case follow = 4
        /// Lets log starts follow the source's up to ``MirrorCall/starts``; from feature level 4.
        case moveStarts = 5
    }

    struct Start: Sendable, Equatable, BinaryCodable {
        let id: TopicPartition
        let offset: Offset

        static let layout = Layout(Self.init, fields: Field(\.id, as: .named), Field(\.offset))
    }

    let step: Step
    let linkID: KafkaUUID
    /// Empty for a status of all topics.
    let topics: [KafkaUUID]
    /// On the wire only for its step.
    var starts: [Start] = []

    package static let layout = Layout<Self>(
        cases: Step.allCases.map { step in
            let fields = Layout({ Self(step: step, linkID: $0, topics: $1) }, \.linkID, \.topics)
            return Case(step.rawValue, step == .moveStarts ? fields.then(\.starts) : fields) {
                $0.step == step
            }
        }
    ).ignoringTrailingBytes
}

/// A mirrored partition as its leader sees it.
struct MirrorReport: Sendable, Equatable, BinaryCodable {
    /// The outcome of the call's step.
    enum Outcome: Sendable, Equatable, BinaryCodable {
        case done
        /// To be tried again.
        case pending(String)
        /// The partition differs from the source's.
        case differs(String)

        static let layout = Layout<Self>(cases: [
            Case(1, { (_: String) in .done }) { $0 == .done ? "" : nil },
            Case(2, Self.pending) { if case .pending(let reason) = $0 { reason } else { nil } },
            Case(3, Self.differs) { if case .differs(let reason) = $0 { reason } else { nil } },
        ])
    }

    let id: TopicPartition
    var start: Offset = 0
    /// The log's end, or once promoted, where mirroring ended.
    var mirroredEnd: Offset = 0
    /// As last seen; -1 if it is not known.
    var sourceEnd: Offset = -1
    /// `nil` unless the source's end is current.
    ///
    /// Less than the difference while the copy has yet to begin at the source's log start.
    var lag: Int64?
    var bytesPerSecond: Int64 = 0
    var offsetsPerSecond: Int64 = 0
    var openTransactions: Int32 = 0
    var highestProducerID: Int64 = -1
    /// The transactions that the promotion aborted; the list may be truncated.
    var aborted: [PromotionResult.AbortedTransaction] = []
    var abortedCount: Int32 = 0
    var outcome = Outcome.done
    /// `nil` if this leader has had no contact.
    var lastContact: WallTime?
    /// -1 if it is not known.
    var sourceStart: Offset = -1
    /// The latest offsets that the source deleted before they were copied.
    var gap: Range<Offset>?
    /// No planned promotion passes until a comparison with the source's records has ended.
    var isBeingVerified = false
    var contents = MirrorContents()

    /// The offsets that the copy has passed and lacks, if the source has them from `first` on.
    func missing(from first: Offset) -> [Range<Offset>] {
        let start = max(0, start)
        var ranges = [0..<start]
        if let gap { ranges.append(gap.clamped(to: start..<Offset.max)) }
        return ranges.map { $0.clamped(to: first..<Offset.max) }.filter { !$0.isEmpty }
    }

    /// The fields that release 0.3.0 knows.
    static let layout = Layout({ Self(id: $0) }, fields: Field(\.id, as: .named))
        .then(\.start)
        .then(\.mirroredEnd, as: Offset.layout.map({ max(0, $0) }, encoding: { $0 }))
        .then(\.sourceEnd)
        .then(\.lag, as: Int64.layout.orMinusOne)
        .then(\.bytesPerSecond)
        .then(\.offsetsPerSecond)
        .then(\.openTransactions)
        .then(\.highestProducerID)
        .then(\.abortedProducers, as: .list(.pair(.standard, .standard)))
        .then(\.abortedCount)
        .then(\.outcome)

    /// The later fields; the decoder adds them to this report.
    fileprivate var additions: Layout<Self> {
        Layout.constant(self)
            .then(\.lastContact, as: Int64.layout.orMinusOne.typed(as: WallTime.self))
            .then(\.sourceStart)
            .then(\.gapBounds, as: .pair(.standard, .standard))
            .then(\.isBeingVerified)
    }

    /// The producer id and the first offset of each aborted transaction.
    private var abortedProducers: [(Int64, Offset)] {
        get { aborted.map { ($0.producerID, $0.firstOffset) } }
        set {
            aborted = newValue.map { [id] in
                .init(partition: id.partition, producerID: $0.0, firstOffset: $0.1)
            }
        }
    }

    private var gapBounds: (Offset, Offset) {
        get { (gap?.lowerBound ?? 0, gap?.upperBound ?? 0) }
        set {
            let (first, end) = newValue
            gap = 0 <= first && first < end ? first..<end : nil
        }
    }
}

/// A node's response to a ``MirrorCall``.
package struct NodeMirrorReport: Sendable, Equatable, BinaryCodable {
    var partitions: [MirrorReport] = []
    var issues: [String] = []
    /// Set by the metadata leader: see ``LinkIssues/Entry/followedAt``.
    var followedAt: WallTime?

    private static let base = Layout(
        Self.init,
        fields: Field(\.partitions),
        Field(\.issues),
        Field(\.followedAt, as: Int64.layout.orMinusOne.typed(as: WallTime.self))
    )

    /// The additions of all partitions come last, where release 0.3.0 neither writes nor reads.
    ///
    /// Their contents follow, which release 0.4.0 does not know.
    package static let layout = Layout<Self>(minimumSize: base.minimumSize) { report, writer in
        base.write(report, &writer)
        for partition in report.partitions { partition.additions.write(partition, &writer) }
        for partition in report.partitions { partition.contents.write(to: &writer) }
    } read: { (reader) throws(MalformedBytes) in
        var report = try base.read(&reader)
        guard reader.remaining > 0 else { return report }
        for index in report.partitions.indices {
            report.partitions[index] = try report.partitions[index].additions.read(&reader)
        }
        guard reader.remaining > 0 else { return report }
        for index in report.partitions.indices {
            report.partitions[index].contents = try MirrorContents(from: &reader)
        }
        return report
    }.ignoringTrailingBytes
}

extension Layout<TopicPartition> {
    static let named = Layout(TopicPartition.init(topic:partition:), \.topic, \.partition)
}
