public import Bytes
public import Raft

/// Carries frames between the nodes of a cluster.
///
/// A node has at most one replica per group, so a peer is identified by its node id, which is its
/// `ReplicaID` in every group. Frames of one stream may be lost, but are never reordered.
public protocol RaftTransport: AnyObject, Sendable {
    /// Queues a frame for sending and returns at once; called on any event loop.
    ///
    /// A frame that does not fit in the peer's bounded queue is dropped, and the peer is reported
    /// with ``RaftTransportDelegate/peerIsUnreachable(_:)``.
    func send(_ frame: PeerFrame, to peer: ReplicaID)
}

/// Receives frames and failure reports from a transport, on any event loop.
public protocol RaftTransportDelegate: AnyObject, Sendable {
    /// Delivers a frame from a peer whose cluster and node id the transport has verified.
    func received(_ frame: PeerFrame, from peer: ReplicaID)

    /// Reports that frames sent to the peer since its last response may have been lost.
    func peerIsUnreachable(_ peer: ReplicaID)
}

/// The unit of transmission between two nodes.
public enum PeerFrame: Sendable, Equatable {
    /// The Raft messages of one event loop turn to a peer, for all groups of that loop.
    case messages([GroupMessage])
    /// A node heartbeat, which replaces the heartbeats of all quiesced groups between two nodes.
    case beat(NodeBeat)
    case snapshotChunk(SnapshotChunk)
    case snapshotAnswer(SnapshotAnswer)
    /// An application request from one node to another, outside of Raft.
    case call(PeerCall)
    case answer(PeerAnswer)

    /// The independent streams of frames to a peer.
    ///
    /// They keep bulk data from delaying heartbeats, and calls from delaying Raft messages.
    public enum Stream: UInt8, Sendable, CaseIterable {
        case messages
        case liveness
        case snapshots
        case calls
    }

    public var stream: Stream {
        switch self {
        case .messages: .messages
        case .beat: .liveness
        case .snapshotChunk, .snapshotAnswer: .snapshots
        case .call, .answer: .calls
        }
    }
}

/// A Raft message and the id of its group.
///
/// Group ids are never reused, so a message of a deleted group cannot reach a later group.
public struct GroupMessage: Sendable, Equatable {
    public var group: UInt64
    public var message: Message

    public init(group: UInt64, message: Message) {
        self.group = group
        self.message = message
    }
}

/// The heartbeat of a whole node, also named ``NodeHeartbeat``.
public struct NodeBeat: Sendable, Equatable {
    /// The sequence number, which increases by one with each heartbeat to a peer.
    public var sequence: UInt64
    /// The sequence number of the last heartbeat received from the peer; 0 before the first.
    public var answered: UInt64
    /// The start time of the sending process, in wall-clock nanoseconds.
    ///
    /// A new value means that the node has restarted, so it no longer leads the groups that had
    /// quiesced.
    public var incarnation: UInt64

    public init(sequence: UInt64, answered: UInt64, incarnation: UInt64) {
        self.sequence = sequence
        self.answered = answered
        self.incarnation = incarnation
    }
}

/// A chunk of a snapshot's content, sent to a follower.
public struct SnapshotChunk: Sendable, Equatable {
    public var group: UInt64
    /// The index of the last entry that the snapshot covers.
    ///
    /// Together with `term` and `content`, it identifies the snapshot; see ``SnapshotSource``.
    public var index: LogIndex
    public var term: Term
    public var content: UInt64
    /// The offset of `bytes` in the content.
    public var offset: UInt64
    public var bytes: ByteSlice
    /// Whether the content ends with these bytes.
    public var isLast: Bool

    public init(
        group: UInt64,
        index: LogIndex,
        term: Term,
        content: UInt64,
        offset: UInt64,
        bytes: ByteSlice,
        isLast: Bool
    ) {
        self.group = group
        self.index = index
        self.term = term
        self.content = content
        self.offset = offset
        self.bytes = bytes
        self.isLast = isLast
    }
}

/// A follower's progress in receiving a snapshot, also named ``SnapshotResponse``.
///
/// It is sent after each chunk, and to resume an interrupted transfer.
public struct SnapshotAnswer: Sendable, Equatable {
    public var group: UInt64
    public var index: LogIndex
    public var term: Term
    public var content: UInt64
    /// The number of bytes that the follower has, which is where the sender continues.
    public var received: UInt64
    /// Whether the follower cannot accept this snapshot, in which case the sender gives up.
    public var isRefused: Bool

    public init(
        group: UInt64,
        index: LogIndex,
        term: Term,
        content: UInt64,
        received: UInt64,
        isRefused: Bool
    ) {
        self.group = group
        self.index = index
        self.term = term
        self.content = content
        self.received = received
        self.isRefused = isRefused
    }
}

/// An application request from one node to another.
public struct PeerCall: Sendable, Equatable {
    /// An id that the caller uses only once, and that the response carries.
    public var id: UInt64
    /// The requested operation; the application defines the numbers and their payloads.
    public var operation: UInt8
    /// The request's bytes, which must all be in memory; a received payload is contiguous.
    public var payload: ByteRope

    public init(id: UInt64, operation: UInt8, payload: ByteSlice) {
        self.init(id: id, operation: operation, payload: ByteRope(payload))
    }

    public init(id: UInt64, operation: UInt8, payload: ByteRope) {
        self.id = id
        self.operation = operation
        self.payload = payload
    }

    /// The payload as one slice, which is a copy only if the payload has several parts.
    public var wholePayload: ByteSlice {
        guard let whole = payload.joined() else {
            preconditionFailure("a call with a payload in a file")
        }
        return whole
    }
}

/// The response to a call, also named ``PeerResponse``.
public struct PeerAnswer: Sendable, Equatable {
    /// The id of the call.
    public var id: UInt64
    /// Whether the peer did not execute the call: the operation is unknown or currently not served.
    public var isRefused: Bool
    public var payload: ByteSlice

    public init(id: UInt64, isRefused: Bool, payload: ByteSlice) {
        self.id = id
        self.isRefused = isRefused
        self.payload = payload
    }
}
