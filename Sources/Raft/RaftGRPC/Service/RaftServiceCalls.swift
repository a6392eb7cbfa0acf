import Bytes
import Raft
import RaftRuntime

// The implementation of each call.
extension RaftService {
    func appendEntries(
        _ request: AppendEntriesRequest,
        _ work: Work
    ) async throws(RaftCallError) -> AppendEntriesResponse {
        try await check(request.header, of: work.call, nodesOnly: true)
        var response = AppendEntriesResponse()
        response.groups = Array(repeating: GroupAppendResponse(), count: request.groups.count)
        let from = ReplicaID(request.header.from)
        // Deliver to all groups before waiting for any, so that their logs are written together.
        await withTaskGroup(of: (Int, GroupAppendResponse).self) { group in
            for (position, append) in request.groups.enumerated() {
                group.addTask(executorPreference: work.loop) { [self] in
                    (position, await respond(append, from: from, work))
                }
            }
            for await (position, reply) in group { response.groups[position] = reply }
        }
        return response
    }

    private func respond(
        _ append: GroupAppend,
        from leader: ReplicaID,
        _ work: Work
    ) async -> GroupAppendResponse {
        var group = append.route.group ?? 0
        do throws(RaftCallError) {
            guard append.term > 0 else { throw .malformed("a leader without a term") }
            group = try await handler.group(at: append.route)
            let term = try await handler.term(of: group)
            let body: Message.Body
            switch append.body {
            case .append(let append): body = .append(append)
            case .heartbeat(let heartbeat) where heartbeat.quiesce:
                throw .malformed("a heartbeat that quiesces its group has no response")
            case .heartbeat(let heartbeat): body = .heartbeat(heartbeat)
            case nil: throw .malformed("neither entries nor a heartbeat for group \(group)")
            }
            guard append.term >= term.rawValue else {
                let stale = Message.AppendResponse(index: .zero)
                return GroupAppendResponse(group: group, term: term.rawValue, body: .append(stale))
            }
            let question = Message(
                from: leader,
                to: identity.node,
                term: Term(append.term),
                body: body
            )
            let response = try await ask(question, of: group, work)
            return GroupAppendResponse(
                group: group,
                term: response.term.rawValue,
                body: try GroupAppendResponse.Body(response.body)
            )
        } catch {
            return GroupAppendResponse(group: group, body: .error(ErrorDetail(ofGroup: error)))
        }
    }

    func requestVote(
        _ request: RequestVoteRequest,
        _ work: Work
    ) async throws(RaftCallError) -> RequestVoteResponse {
        try await check(request.header, of: work.call, nodesOnly: true)
        guard request.term > 0 else { throw .malformed("a candidate without a term") }
        let group = try await handler.group(at: request.route)
        var response = RequestVoteResponse()
        let term = try await handler.term(of: group)
        // A replica may ignore a candidate of an earlier term, so respond with the replica's term.
        guard request.term >= term.rawValue else {
            response.term = term.rawValue
            return response
        }
        let question = Message(
            from: ReplicaID(request.header.from),
            to: identity.node,
            term: Term(request.term),
            body: request.isPreVote ? .preVote(request.vote) : .vote(request.vote)
        )
        let reply = try await ask(question, of: group, work)
        response.term = reply.term.rawValue
        switch reply.body {
        case .voteResponse(let granted, let commit), .preVoteResponse(let granted, let commit):
            response.vote = VoteReply(granted: granted, commit: commit)
        default: throw .status(code: StatusCode.internal.rawValue, text: "\(reply)")
        }
        return response
    }

    private func ask(
        _ question: Message,
        of group: UInt64,
        _ work: Work
    ) async throws(RaftCallError) -> Message {
        let response = try await responses.ask(
            group: group,
            as: question.from,
            within: work.timeout,
            on: work.loop,
            isCompletedBy: { response in
                if case .message(let message) = response {
                    question.isCompleted(by: message)
                } else {
                    false
                }
            },
            deliver: { () async throws(RaftCallError) in
                try await handler.step(GroupMessage(group: group, message: question))
            }
        )
        guard case .message(let message) = response else {
            throw .status(code: StatusCode.internal.rawValue, text: "\(response)")
        }
        return message
    }

    func readIndex(
        _ request: ReadIndexRequest,
        _ work: Work
    ) async throws(RaftCallError) -> ReadIndexResponse {
        try await check(request.header, of: work.call)
        return try await handler.readIndex(of: try await handler.group(at: request.route))
    }

    func queryMetadata(
        _ request: QueryMetadataRequest,
        _ work: Work
    ) async throws(RaftCallError) -> QueryMetadataResponse {
        try await check(request.header, of: work.call)
        return try await handler.metadata(request)
    }

    func forwardWrite(
        _ request: ForwardWriteRequest,
        _ work: Work
    ) async throws(RaftCallError) -> ForwardWriteResponse {
        try await check(request.header, of: work.call)
        guard !request.payload.isEmpty else { throw .malformed("nothing to write") }
        let group = try await handler.group(at: request.route)
        return try await handler.write(request.payload, to: group)
    }
}

extension GroupAppendResponse.Body {
    fileprivate init(_ body: Message.Body) throws(RaftCallError) {
        switch body {
        case .appendResponse(let response): self = .append(response)
        case .heartbeatResponse(let round): self = .heartbeat(HeartbeatResponse(round: round))
        case .lostEntries(let last):
            throw .status(
                code: StatusCode.dataLoss.rawValue,
                text: "the follower has lost entries; its log ends at \(last)"
            )
        default: throw .status(code: StatusCode.internal.rawValue, text: "\(body)")
        }
    }
}
