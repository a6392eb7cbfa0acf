import Bytes
import ClusterMetadata
import KafkaWire
import LogStorage

/// A request of ``NodeOperation/erase``.
enum EraseRequest: Sendable, BinaryCodable {
    /// Advances the erasure of the node's disk; the response has ``Remarks`` on what is awaited.
    case disk(acts: [Int64])
    /// Has the node's leaders move their extents out of the objects; the response lists those in use.
    case evacuate([ObjectName])
    /// For the metadata's leader: advances the whole erasure, and responds like `disk`.
    case cluster(acts: [Int64])
    /// The response has ``Remarks`` on what a purge would find in the node's quarantine.
    case survey(acts: [Int64])
    /// Like `survey`, for acts that the metadata does not have yet; from feature level 5 on.
    case surveyPlanned([UndoAct])

    static let layout = Layout<Self>(cases: [
        Case(1, Self.disk) { if case .disk(let acts) = $0 { acts } else { nil } },
        Case(2, Self.evacuate) { if case .evacuate(let objects) = $0 { objects } else { nil } },
        Case(3, Self.cluster) { if case .cluster(let acts) = $0 { acts } else { nil } },
        Case(4, Self.survey) { if case .survey(let acts) = $0 { acts } else { nil } },
        Case(5, Self.surveyPlanned) { if case .surveyPlanned(let acts) = $0 { acts } else { nil } },
    ]).ignoringTrailingBytes
}

/// Sentences about acts; an act without any is left out.
struct Remarks: Sendable, BinaryCodable {
    /// Per act and node.
    private static let maxSentences = 8

    private(set) var byAct: [Int64: [String]] = [:]

    init() {}

    init(_ sentence: String, for acts: [Int64]) { add([sentence], for: acts) }

    mutating func add(_ sentences: [String], for acts: some Sequence<Int64>) {
        guard !sentences.isEmpty else { return }
        for act in acts { byAct[act, default: []] += sentences.prefix(Self.maxSentences) }
    }

    mutating func add(_ other: Remarks) { byAct.merge(other.byAct, uniquingKeysWith: +) }

    static let layout = Layout.constant(Self())
        .then(\.byAct, as: Layout.list(.pair(Int64.layout, [String].layout)).keyed())
        .ignoringTrailingBytes
}
