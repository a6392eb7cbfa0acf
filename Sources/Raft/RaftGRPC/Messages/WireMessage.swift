import ProtobufWire
import Raft
import RaftRuntime

// Converts between Raft's `GroupMessage` and the generated `WireMessage`, whose body is optional.

extension ProtobufSink where Self: ~Copyable {
    mutating func field(_ number: UInt32, _ messages: [GroupMessage]) {
        for routed in messages {
            let message = routed.message
            let wire = WireMessage(
                group: routed.group,
                from: message.from.rawValue,
                to: message.to.rawValue,
                term: message.term.rawValue,
                body: WireMessage.Body(message.body)
            )
            field(number, wire)
        }
    }
}

extension ProtobufField {
    func append(
        to messages: inout [GroupMessage],
        _ budget: inout ProtobufBudget
    ) throws(ProtobufError) {
        guard case .bytes(let bytes) = value else { return }
        try budget.takeElement()
        let wire = try WireMessage(bytes, &budget)
        guard let body = wire.body else { throw .invalid("a message without a body") }
        let message = Message(
            from: ReplicaID(wire.from),
            to: ReplicaID(wire.to),
            term: Term(wire.term),
            body: Message.Body(body)
        )
        messages.append(GroupMessage(group: wire.group, message: message))
    }

    /// Appends to the messages that the frame already has.
    ///
    /// Two encoded frames of messages, concatenated, thus decode as one frame with both.
    func extend(_ frame: inout PeerFrame?, _ budget: inout ProtobufBudget) throws(ProtobufError) {
        guard case .bytes(let bytes) = value else { return }
        var list = Messages()
        if case .messages(let earlier) = frame { list.messages = earlier }
        // Drops the second reference to the array, so that appending does not copy it.
        frame = nil
        try list.merge(bytes, &budget)
        frame = .messages(list.messages)
    }
}

extension WireMessage.Body {
    fileprivate init(_ body: Message.Body) {
        self =
            switch body {
            case .append(let append): .append(append)
            case .appendResponse(let response): .appendResponse(response)
            case .vote(let request): .vote(request)
            case .voteResponse(let granted, let commit):
                .voteResponse(VoteReply(granted: granted, commit: commit))
            case .preVote(let request): .preVote(request)
            case .preVoteResponse(let granted, let commit):
                .preVoteResponse(VoteReply(granted: granted, commit: commit))
            case .heartbeat(let heartbeat): .heartbeat(heartbeat)
            case .heartbeatResponse(let round): .heartbeatResponse(HeartbeatResponse(round: round))
            case .lostEntries(let last): .lostEntries(LostEntries(last: last.rawValue))
            case .snapshot(let snapshot): .snapshot(snapshot)
            case .timeoutNow: .timeoutNow(TimeoutNow())
            case .transferLeader(let target): .transferLeader(TransferLeader(to: target.rawValue))
            case .readIndex(let context): .readIndex(ReadIndexQuery(context: context))
            case .readIndexResponse(let index, let context):
                .readIndexResponse(ReadIndexResult(index: index.rawValue, context: context))
            case .propose(let proposals): .propose(Propose(proposals: proposals))
            }
    }
}

extension Message.Body {
    fileprivate init(_ body: WireMessage.Body) {
        self =
            switch body {
            case .append(let append): .append(append)
            case .appendResponse(let response): .appendResponse(response)
            case .vote(let request): .vote(request)
            case .voteResponse(let vote): .voteResponse(granted: vote.granted, commit: vote.commit)
            case .preVote(let request): .preVote(request)
            case .preVoteResponse(let vote):
                .preVoteResponse(granted: vote.granted, commit: vote.commit)
            case .heartbeat(let heartbeat): .heartbeat(heartbeat)
            case .heartbeatResponse(let response): .heartbeatResponse(round: response.round)
            case .lostEntries(let lost): .lostEntries(last: LogIndex(lost.last))
            case .snapshot(let snapshot): .snapshot(snapshot)
            case .timeoutNow: .timeoutNow
            case .transferLeader(let transfer): .transferLeader(to: ReplicaID(transfer.to))
            case .readIndex(let query): .readIndex(context: query.context)
            case .readIndexResponse(let result):
                .readIndexResponse(index: LogIndex(result.index), context: result.context)
            case .propose(let propose): .propose(propose.proposals)
            }
    }
}
