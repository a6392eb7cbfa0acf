import Raft

/// Collects a turn's messages from all groups of the loop into one frame per peer.
struct Outbox {
    private struct PendingFrame {
        let peer: ReplicaID
        var messages: [GroupMessage] = []
        var bytes = 0
        /// The number of messages in the last frame, as an estimate for the next.
        var lastCount = 0
    }

    private let transport: (any RaftTransport)?
    private let maxFrameBytes: Int
    /// One element per peer to which a message was ever posted.
    private var frames: [PendingFrame] = []
    private var hasPending = false

    init(_ transport: (any RaftTransport)?, maxFrameBytes: Int) {
        self.transport = transport
        self.maxFrameBytes = maxFrameBytes
    }

    mutating func post(_ message: Message, of group: UInt64) {
        guard transport != nil else { return }
        let peer = message.to
        let place = frames.indices.first { frames[$0].peer == peer } ?? frames.count
        if place == frames.count { frames.append(PendingFrame(peer: peer)) }
        let bytes = message.entryBytes
        if frames[place].bytes + bytes > maxFrameBytes { send(place) }
        if frames[place].messages.isEmpty {
            frames[place].messages.reserveCapacity(frames[place].lastCount)
        }
        frames[place].messages.append(GroupMessage(group: group, message: message))
        frames[place].bytes += bytes
        hasPending = true
    }

    mutating func flush() {
        guard hasPending else { return }
        hasPending = false
        for place in frames.indices { send(place) }
    }

    private mutating func send(_ place: Int) {
        guard !frames[place].messages.isEmpty else { return }
        let messages = frames[place].messages
        frames[place].messages = []
        frames[place].bytes = 0
        frames[place].lastCount = messages.count
        transport?.send(.messages(messages), to: frames[place].peer)
    }

    func send(_ frame: PeerFrame, to peer: ReplicaID) { transport?.send(frame, to: peer) }
}

extension Message {
    /// The size of the message's entries for byte limits.
    var entryBytes: Int {
        guard case .append(let append) = body else { return 0 }
        return append.entries.byteCount
    }
}
