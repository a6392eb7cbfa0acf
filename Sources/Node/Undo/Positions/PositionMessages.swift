import Bytes
import ClusterMetadata
import Coordinators
import KafkaProtocol

/// What ``SavedPositions`` asks of a node's group coordinators.
///
///     tag u8, then the case's values in their order; a group is a u32 length and bytes
enum PositionRequest: Sendable {
    /// To all nodes, unless it names a group.
    case list(group: String?)
    case plan(group: String, number: Int64)
    case undo(group: String, number: Int64, principal: String?)
    case purge(group: String, number: Int64)
    /// To all nodes, like `restore`.
    case groups(act: Int64)
    case restore(act: Int64, name: String)

    /// `nil` if it concerns all coordinators.
    var group: String? {
        switch self {
        case .list(let group): group
        case .plan(let group, _), .undo(let group, _, _), .purge(let group, _): group
        case .groups, .restore: nil
        }
    }

    func encoded() -> ByteSlice {
        let (tag, number): (UInt8, Int64?) =
            switch self {
            case .list(let group): (group == nil ? 1 : 2, nil)
            case .plan(_, let number): (3, number)
            case .undo(_, let number, _): (4, number)
            case .purge(_, let number): (5, number)
            case .groups(let act): (6, act)
            case .restore(let act, _): (7, act)
            }
        var out = ByteWriter(capacity: 64)
        out.write(tag)
        if let group { out.write(clientText: group) }
        if let number { out.write(number) }
        if case .undo(_, _, let principal) = self { out.write(optionalText: principal) }
        if case .restore(_, let name) = self { out.write(text: name) }
        return out.finishContiguous()
    }

    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        switch try reader.read(UInt8.self) {
        case 1: self = .list(group: nil)
        case 2: self = .list(group: try reader.readClientText())
        case 3: self = .plan(group: try reader.readClientText(), number: try reader.read())
        case 4:
            self = .undo(
                group: try reader.readClientText(),
                number: try reader.read(),
                principal: try reader.readOptionalText()
            )
        case 5: self = .purge(group: try reader.readClientText(), number: try reader.read())
        case 6: self = .groups(act: try reader.read())
        case 7: self = .restore(act: try reader.read(), name: try reader.readText())
        case let tag: throw .unsupportedVersion(Int16(tag))
        }
    }
}

/// What the coordinator of one partition of `__consumer_offsets` responds; a node sends a list of them.
///
/// Layout, in the fields of the metadata: the properties in their order.
struct PositionResponse: Sendable {
    let partition: Int32
    var failure: MetadataError?
    var acts: [GroupAct] = []
    var groups: [String] = []
    var undo = GroupUndo()

    private static let kinds: [ActSummary.Kind] = [.resetOffsets, .deleteOffsets, .deleteGroup]

    func write(to out: inout ByteWriter) {
        out.write(partition)
        out.write((failure?.code ?? .none).rawValue)
        out.write(text: failure?.message ?? "")
        out.write(list: acts) { out, act in
            out.write(text: act.id)
            out.write(clientText: act.group)
            out.write(UInt8(Self.kinds.firstIndex(of: act.kind) ?? 0))
            out.write(optionalText: act.principal)
            out.write(act.time)
            out.write(UInt32(clamping: act.positions))
        }
        out.write(list: groups) { $0.write(clientText: $1) }
        out.write(list: undo.changes) { out, change in
            out.write(text: change.topic)
            out.write(change.partition)
            for offset in [change.current, change.restored] {
                out.write(flag: offset != nil)
                if let offset { out.write(offset) }
            }
        }
        out.write(list: undo.missing) { $0.write(text: $1) }
    }
}

extension PositionResponse {
    init(from reader: inout ByteReader) throws(MalformedBytes) {
        partition = try reader.read()
        let code = ErrorCode(rawValue: try reader.read()) ?? .unknownServerError
        let message = try reader.readText()
        failure = code == .none ? nil : MetadataError(code, message)
        acts = try reader.readList(elementBytes: 21) { (reader) throws(MalformedBytes) in
            let (id, group) = (try reader.readText(), try reader.readClientText())
            let kind = Int(try reader.read(UInt8.self))
            guard kind < Self.kinds.count else { throw .unsupportedVersion(Int16(kind)) }
            return GroupAct(
                id: id,
                group: group,
                kind: Self.kinds[kind],
                principal: try reader.readOptionalText(),
                time: try reader.read(),
                positions: Int(try reader.readUInt32())
            )
        }
        groups = try reader.readList(elementBytes: 4) { (reader) throws(MalformedBytes) in
            try reader.readClientText()
        }
        undo.changes = try reader.readList(elementBytes: 8) { (reader) throws(MalformedBytes) in
            GroupUndo.Change(
                topic: try reader.readText(),
                partition: try reader.read(),
                current: try reader.readFlag() ? try reader.readInt64() : nil,
                restored: try reader.readFlag() ? try reader.readInt64() : nil
            )
        }
        undo.missing = try reader.readList(elementBytes: 2) { (reader) throws(MalformedBytes) in
            try reader.readText()
        }
    }
}
