import Bytes
import ClusterMetadata
import KafkaWire
import LogStorage

/// A request of ``NodeOperation/erase``.
///
///     kind u8, from 1 in the order of the cases, then a list of act ids i64 or of object names
enum EraseRequest: Sendable {
    /// Advances the erasure of the node's disk; the response has ``Remarks`` on what is awaited.
    case disk(acts: [Int64])
    /// Has the node's leaders move their extents out of the objects; the response lists those in use.
    case evacuate([ObjectName])
    /// For the metadata's leader: advances the whole erasure, and responds like `disk`.
    case cluster(acts: [Int64])
    /// The response has ``Remarks`` on what a purge would find in the node's quarantine.
    case survey(acts: [Int64])

    private var kind: UInt8 {
        switch self {
        case .disk: 1
        case .evacuate: 2
        case .cluster: 3
        case .survey: 4
        }
    }

    func encoded() -> ByteSlice {
        var out = ByteWriter(capacity: 64)
        out.write(kind)
        switch self {
        case .disk(let acts), .cluster(let acts), .survey(let acts):
            out.write(list: acts) { $0.write($1) }
        case .evacuate(let objects): out.write(objects.encoded())
        }
        return out.finishContiguous()
    }

    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        func acts() throws(MalformedBytes) -> [Int64] {
            try reader.readList(elementBytes: 8) { (reader) throws(MalformedBytes) in
                try reader.readInt64()
            }
        }
        switch try reader.read(UInt8.self) {
        case 1: self = .disk(acts: try acts())
        case 2: self = .evacuate(try [ObjectName](decoding: bytes.dropFirst(1)))
        case 3: self = .cluster(acts: try acts())
        case 4: self = .survey(acts: try acts())
        case let kind: throw .unsupportedVersion(Int16(kind))
        }
    }
}

/// Sentences about acts; an act without any is left out.
///
///     a list of act id i64 and a list of texts
struct Remarks: Sendable {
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

    func encoded() -> ByteSlice {
        var out = ByteWriter(capacity: 256)
        out.write(list: byAct.sorted { $0.key < $1.key }) { out, entry in
            out.write(entry.key)
            out.write(list: entry.value) { $0.write(text: $1) }
        }
        return out.finishContiguous()
    }

    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        for _ in 0..<(try reader.readUInt32()) {
            let act = try reader.readInt64()
            byAct[act] = try reader.readTexts()
        }
    }
}

extension [ObjectName] {
    func encoded() -> ByteSlice {
        var out = ByteWriter(capacity: 4 + 20 * count)
        out.write(list: self) { $1.write(to: &$0) }
        return out.finishContiguous()
    }

    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        self = try reader.readList(elementBytes: 20, ObjectName.init(from:))
    }
}
