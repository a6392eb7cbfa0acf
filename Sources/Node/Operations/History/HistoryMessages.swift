import Bytes
import KafkaMessages
import Platform

/// A request to another node's ``TrafficHistory``; since feature level 4.
enum TrafficRequest: Sendable, Equatable, BinaryCodable {
    /// The response is a ``CurrentTraffic``.
    case current
    /// The response is a ``TopicIDs``.
    case changedTopics
    /// The response is a ``NodeHistory`` of ``TrafficFigures``.
    case history(TopicIDs)

    static let layout = Layout<Self>(cases: [
        Case(1, .current),
        Case(2, .changedTopics),
        Case(3, Self.history) { if case .history(let topics) = $0 { topics } else { nil } },
    ])
}

/// A request to another node's ``GroupHistory``; the response is a ``NodeHistory`` of
/// ``GroupFigures``.
struct GroupHistoryRequest: Sendable, Equatable, BinaryCodable {
    let topics: TopicIDs
    let group: String

    static let layout = Layout(
        { Self(topics: $0, group: String(wireBytes: $1.array)) },
        fields: Field(\.topics),
        Field({ ByteSlice($0.group.wireBytes) }, as: .rest)
    )
}

struct TopicIDs: Sendable, Equatable, BinaryCodable {
    var ids: Set<KafkaUUID> = []

    static let layout = [KafkaUUID].layout.map({ Self(ids: Set($0)) }, encoding: { Array($0.ids) })
}

/// A node's part of the traffic of topics in one interval.
struct TrafficFigures: Sendable, Equatable, BinaryCodable {
    var recordsIn: Int64 = 0
    var bytesIn: Int64 = 0
    var bytesOut: Int64 = 0
    /// The number of partitions that the node led for the whole interval, and so saw every produce
    /// to.
    var ledPartitions: Int64 = 0

    static let layout = Layout(
        Self.init,
        fields: Field(\.recordsIn, as: count),
        Field(\.bytesIn, as: count),
        Field(\.bytesOut, as: count),
        Field(\.ledPartitions, as: count)
    )

    mutating func add(_ other: TrafficFigures) {
        recordsIn &+= other.recordsIn
        bytesIn &+= other.bytesIn
        bytesOut &+= other.bytesOut
        ledPartitions &+= other.ledPartitions
    }
}

/// A node's part of a group's figures in one interval.
struct GroupFigures: Sendable, Equatable, BinaryCodable {
    /// Whether the node coordinated the group, and the group had offsets in the topics.
    var isCoordinator: Bool
    /// The records committed by consumers, or delivered to a share group.
    var records: Int64?
    var lag: Int64?
    /// As in ``TrafficFigures``.
    var ledPartitions: Int64

    static let layout = Layout(
        Self.init,
        fields: Field(\.isCoordinator, as: .nonZero),
        Field(\.records, as: Int64.layout.orNegative),
        Field(\.lag, as: Int64.layout.orNegative),
        Field(\.ledPartitions, as: count)
    )
}

extension SampleInterval: BinaryCodable {
    static let layout = Layout(
        Self.init,
        fields: Field(\.time, as: count.typed(as: WallTime.self)),
        Field(\.milliseconds, as: count.typed(as: Milliseconds.self)),
        Field(\.nodes)
    )
}

/// A node's traffic in the last seconds.
struct CurrentTraffic: Sendable, Equatable, BinaryCodable {
    var interval: SampleInterval
    var topics: [KafkaUUID: TrafficFigures] = [:]

    static let layout = Layout(
        { Self(interval: $0, topics: Dictionary($1) { _, last in last }) },
        fields: Field(\.interval),
        Field(
            { $0.topics.map { ($0.key, $0.value) } },
            as: .repeated(.pair(KafkaUUID.layout, TrafficFigures.layout))
        )
    )
}

/// One node's samples.
struct NodeHistory<Figures: BinaryCodable & Sendable>: Sendable, BinaryCodable {
    typealias Sample = (interval: SampleInterval, figures: Figures)

    /// Whether a limit has left samples or figures out.
    var isLimited = false
    /// Oldest first.
    var samples: [Sample] = []

    static var layout: Layout<Self> {
        let sample = Layout<Sample>(
            { ($0, $1) },
            fields: Field { $0.interval },
            Field { $0.figures }
        )
        return Layout(
            Self.init,
            fields: Field({ $0.isLimited }, as: .nonZero),
            Field({ $0.samples }, as: .repeated(sample))
        )
    }
}

/// A negative number counts as 0.
private let count = Int64.layout.map({ max(0, $0) }, encoding: { max(0, $0) })
