package import Raft

/// Collects a turn's messages from all groups of the loop into one frame per peer.
package struct Outbox: Sendable {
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

    package init(_ transport: (any RaftTransport)?, maxFrameBytes: Int) {
        self.transport = transport
        self.maxFrameBytes = maxFrameBytes
    }

    package mutating func post(_ message: Message, of group: UInt64) {
        guard transport != nil else { return }
        let peer = message.to
        let position = frames.indices.first { frames[$0].peer == peer } ?? frames.count
        if position == frames.count { frames.append(PendingFrame(peer: peer)) }
        let bytes = message.entryBytes
        if frames[position].bytes + bytes > maxFrameBytes { send(position) }
        if frames[position].messages.isEmpty {
            frames[position].messages.reserveCapacity(frames[position].lastCount)
        }
        frames[position].messages.append(GroupMessage(group: group, message: message))
        frames[position].bytes += bytes
        hasPending = true
    }

    package mutating func flush() {
        guard hasPending else { return }
        hasPending = false
        for position in frames.indices { send(position) }
    }

    private mutating func send(_ position: Int) {
        guard !frames[position].messages.isEmpty else { return }
        let messages = frames[position].messages
        frames[position].messages = []
        frames[position].bytes = 0
        frames[position].lastCount = messages.count
        transport?.send(.messages(messages), to: frames[position].peer)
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
