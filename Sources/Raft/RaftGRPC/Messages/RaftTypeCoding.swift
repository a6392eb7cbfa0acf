import Bytes
import ProtobufWire
import Raft
import RaftRuntime

// Support for the generated coding of Raft's own types: the value of each type before its first
// field is decoded, and the coding of the properties whose types Protobuf does not have.

extension RaftEntry {
    /// The enclosing `Append` assigns the index.
    init() { self.init(index: .zero, term: .zero, payload: .empty) }
}

extension Message.Append {
    init() { self.init(previousIndex: .zero, previousTerm: .zero, entries: [], commit: .zero) }

    /// Numbers the entries, whose indices are not on the wire.
    mutating func finishDecoding() {
        var index = previousIndex.rawValue
        for position in entries.indices {
            // A peer may send any index. The core refuses one that wrapped.
            index &+= 1
            entries[position].index = LogIndex(index)
        }
    }
}

extension Message.AppendResponse {
    init() { self.init(index: .zero) }
}

extension Message.Rejection {
    init() { self.init(index: .zero, term: .zero) }
}

extension Message.CommitPoint {
    init() { self.init(index: .zero, term: .zero) }
}

extension Message.VoteRequest {
    init() { self.init(lastIndex: .zero, lastTerm: .zero) }
}

extension Message.Heartbeat {
    init() { self.init(commit: .zero) }
}

extension Message.Proposal {
    init() { self.init(payload: .empty) }
}

extension Snapshot {
    init() {
        let metadata = SnapshotMetadata(index: .zero, term: .zero, membership: Membership())
        self.init(metadata: metadata, payload: .empty)
    }
}

extension SnapshotChunk {
    init() {
        self.init(
            group: 0,
            index: .zero,
            term: .zero,
            content: 0,
            offset: 0,
            bytes: ByteSlice(),
            isLast: false
        )
    }
}

extension SnapshotResponse {
    init() {
        self.init(group: 0, index: .zero, term: .zero, content: 0, received: 0, isRefused: false)
    }
}

extension NodeHeartbeat {
    init() { self.init(sequence: 0, acknowledged: 0, incarnation: 0) }
}

extension PeerCall {
    init() { self.init(id: 0, operation: 0, payload: ByteSlice()) }
}

extension PeerResponse {
    init() { self.init(id: 0, isRefused: false, payload: ByteSlice()) }
}

extension ProtobufSink where Self: ~Copyable {
    mutating func field(_ number: UInt32, _ term: Term) { field(number, term.rawValue) }
    mutating func field(_ number: UInt32, _ index: LogIndex) { field(number, index.rawValue) }
    mutating func field(_ number: UInt32, _ operation: UInt8) { field(number, UInt64(operation)) }

    mutating func field(_ number: UInt32, _ kind: RaftEntry.Kind) {
        field(number, UInt64(kind.rawValue))
    }

    mutating func field(_ number: UInt32, _ payload: RaftPayload) {
        field(number, ByteSlice(payload))
    }
}

extension ProtobufField {
    func read(_ term: inout Term) { read(&term.rawValue) }
    func read(_ index: inout LogIndex) { read(&index.rawValue) }

    func read(_ operation: inout UInt8) throws(ProtobufError) {
        var number = UInt32(operation)
        read(&number)
        guard let known = UInt8(exactly: number) else { throw .invalid("operation \(number)") }
        operation = known
    }

    func read(_ kind: inout RaftEntry.Kind) throws(ProtobufError) {
        var number = UInt64(kind.rawValue)
        read(&number)
        guard let known = UInt8(exactly: number).flatMap(RaftEntry.Kind.init(rawValue:)) else {
            throw .invalid("an entry of kind \(number)")
        }
        kind = known
    }

    func read(_ payload: inout RaftPayload) {
        if case .bytes(let bytes) = value { payload = RaftPayload(bytes) }
    }
}
