import Raft

/// Collects a turn's messages from all groups of the loop into one frame per peer.
struct Outbox {
    private struct Letter {
        let peer: ReplicaID
        var messages: [GroupMessage] = []
        var bytes = 0
        /// The number of messages in the last frame, as an estimate for the next.
        var lastCount = 0
    }

    private let transport: (any RaftTransport)?
    private let maxFrameBytes: Int
    /// One element per peer to which a message was ever posted.
    private var letters: [Letter] = []
    private var hasMail = false

    init(_ transport: (any RaftTransport)?, maxFrameBytes: Int) {
        self.transport = transport
        self.maxFrameBytes = maxFrameBytes
    }

    mutating func post(_ message: Message, of group: UInt64) {
        guard transport != nil else { return }
        let peer = message.to
        let place = letters.indices.first { letters[$0].peer == peer } ?? letters.count
        if place == letters.count { letters.append(Letter(peer: peer)) }
        let bytes = message.entryBytes
        if letters[place].bytes + bytes > maxFrameBytes { send(place) }
        if letters[place].messages.isEmpty {
            letters[place].messages.reserveCapacity(letters[place].lastCount)
        }
        letters[place].messages.append(GroupMessage(group: group, message: message))
        letters[place].bytes += bytes
        hasMail = true
    }

    mutating func flush() {
        guard hasMail else { return }
        hasMail = false
        for place in letters.indices { send(place) }
    }

    private mutating func send(_ place: Int) {
        guard !letters[place].messages.isEmpty else { return }
        let messages = letters[place].messages
        letters[place].messages = []
        letters[place].bytes = 0
        letters[place].lastCount = messages.count
        transport?.send(.messages(messages), to: letters[place].peer)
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
