import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol
import NodeCore

/// A request of ``SavedPositions`` to a node's group coordinators.
enum PositionRequest: Sendable, BinaryCodable {
    /// To all nodes, unless it names a group.
    case list(group: String?)
    case plan(group: String, number: Int64)
    case undo(group: String, number: Int64, principal: String?)
    case purge(group: String, number: Int64)
    /// To all nodes, like `restore`.
    case groups(act: Int64)
    case restore(act: Int64, name: String)
    /// This case and the following ones need feature level 5.
    case save([StartMove])
    case planRewind(RewindScope)
    case rewind(RewindScope)
    case keptJobs(group: String)
    /// The acts of all groups, with only the latest rewinds; it needs feature level 6.
    case shortList

    /// The later requests have a call of their own, whose responses have more fields.
    var call: NodeCall<Self, [PositionResponse]> {
        switch self {
        case .list, .shortList, .plan, .undo, .purge, .groups, .restore: PositionServer.call
        case .save, .planRewind, .rewind, .keptJobs: PositionServer.rewindCall
        }
    }

    /// A routine deletion must not cost a round of heartbeats per coordinator.
    ///
    /// A deposed leader has older offsets, so it errs towards a write, which then fails.
    var needsConfirmedLeader: Bool { if case .save = self { false } else { true } }

    /// `nil` if it concerns all coordinators.
    var group: String? {
        switch self {
        case .list(let group): group
        case .plan(let group, _), .undo(let group, _, _), .purge(let group, _): group
        case .keptJobs(let group): group
        case .shortList, .groups, .restore, .save, .planRewind, .rewind: nil
        }
    }

    static let layout = Layout<Self>(cases: [
        Case(1, .constant(.list(group: nil))) { if case .list(nil) = $0 { true } else { false } },
        Case(2, { .list(group: $0) }, as: Layout<String>.longText) {
            if case .list(let group) = $0 { group } else { nil }
        },
        Case(3, Self.plan, as: .longText, .standard) {
            if case .plan(let group, let number) = $0 { (group, number) } else { nil }
        },
        Case(4, Self.undo, as: .longText, .standard, .standard) {
            if case .undo(let group, let number, let principal) = $0 {
                (group, number, principal)
            } else {
                nil
            }
        },
        Case(5, Self.purge, as: .longText, .standard) {
            if case .purge(let group, let number) = $0 { (group, number) } else { nil }
        },
        Case(6, Self.groups) { if case .groups(let act) = $0 { act } else { nil } },
        Case(7, Self.restore) {
            if case .restore(let act, let name) = $0 { (act, name) } else { nil }
        },
        Case(8, Self.save) { if case .save(let moves) = $0 { moves } else { nil } },
        Case(9, Self.planRewind) { if case .planRewind(let scope) = $0 { scope } else { nil } },
        Case(10, Self.rewind) { if case .rewind(let scope) = $0 { scope } else { nil } },
        Case(11, Self.keptJobs, as: Layout<String>.longText) {
            if case .keptJobs(let group) = $0 { group } else { nil }
        },
        Case(12, .constant(.shortList)) { if case .shortList = $0 { true } else { false } },
    ]).ignoringTrailingBytes
}

/// The response of the coordinator of one partition of `__consumer_offsets`; a node sends a list of
/// them.
struct PositionResponse: Sendable, BinaryCodable {
    let partition: Int32
    var failure: MetadataError?
    var acts: [GroupAct] = []
    var groups: [String] = []
    var undo = GroupUndo()
    var rewinds: [RewindSummary] = []
    var hasLostOffsets = false
    var firstKeptJobs: [PartitionID: Offset] = [:]

    static let rewindLayout = layout.then(\.rewinds).then(\.hasLostOffsets).then(\.firstKeptJobs)

    static let layout = Layout(
        { Self(partition: $0, failure: $1) },
        fields: Field(\.partition),
        Field(\.failure, as: failure)
    )
    .then(\.acts, as: .list(act))
    .then(\.groups, as: .list(.longText))
    .then(\.undo.changes, as: .list(change))
    .then(\.undo.missing)

    private static let failure = Layout<(ErrorCode, String)>.pair(.anyErrorCode, .standard).map {
        code,
        message -> MetadataError? in
        code == .none ? nil : MetadataError(code, message)
    } encoding: { failure in
        (failure?.code ?? .none, failure?.message ?? "")
    }

    private static let act = Layout(
        GroupAct.init(id:group:kind:principal:time:positions:),
        fields: Field(\.id),
        Field(\.group, as: .longText),
        Field(\.kind, as: kind),
        Field(\.principal),
        Field(\.time),
        Field(\.positions, as: .uint32)
    )

    private static let kind = Layout<ActSummary.Kind>(cases: [
        Case(0, .resetOffsets), Case(1, .deleteOffsets), Case(2, .deleteGroup),
    ])

    private static let change = Layout(
        GroupUndo.Change.init,
        \.topic,
        \.partition,
        \.current,
        \.restored
    )
}
