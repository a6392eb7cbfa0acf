import Platform
import Raft
import RaftRuntime
import Synchronization

/// A transport that intercepts the replicas' responses to gRPC calls.
///
/// A replica responds by sending a message to the requester. While a call waits, it is registered
/// here under its group and caller, with a test for its response. The first matching message goes
/// to the call instead of the wire, since the caller expects it there. All other frames pass
/// through.
///
/// The node gives its replicas this wrapper instead of the underlying transport.
package final class CallResponses: RaftTransport {
    private struct Key: Hashable {
        let group: UInt64
        let peer: ReplicaID
    }

    private struct Question: Sendable {
        let isCompletedBy: @Sendable (ReplicaResponse) -> Bool
        let response: PendingResponse<ReplicaResponse>
    }

    private let wire: any RaftTransport
    private let questions = Mutex<[Key: [Question]]>([:])
    /// The number of waiting calls; it is usually 0, and then `send` does not take the lock.
    private let count = Atomic(0)

    package init(over wire: any RaftTransport) { self.wire = wire }

    package func send(_ frame: PeerFrame, to peer: ReplicaID) {
        guard count.load(ordering: .acquiring) > 0 else { return wire.send(frame, to: peer) }
        switch frame {
        case .messages(let messages):
            let rest = messages.filter { message in
                !take(.message(message.message), Key(group: message.group, peer: peer))
            }
            if !rest.isEmpty { wire.send(.messages(rest), to: peer) }
        case .snapshotAnswer(let response):
            if !take(.snapshot(response), Key(group: response.group, peer: peer)) {
                wire.send(frame, to: peer)
            }
        case .beat, .snapshotChunk, .call, .answer:
            wire.send(frame, to: peer)
        }
    }

    private func take(_ response: ReplicaResponse, _ key: Key) -> Bool {
        let asked = questions.withLock { questions -> Question? in
            guard let found = questions[key]?.firstIndex(where: { $0.isCompletedBy(response) })
            else { return nil }
            return remove(found, key, from: &questions)
        }
        asked?.response.keep(.success(response))
        return asked != nil
    }

    private func remove(
        _ index: Int,
        _ key: Key,
        from questions: inout [Key: [Question]]
    ) -> Question? {
        let question = questions[key]?.remove(at: index)
        if questions[key]?.isEmpty == true { questions[key] = nil }
        count.subtract(1, ordering: .releasing)
        return question
    }

    /// Sends a request to a replica, and waits for its response.
    ///
    /// `deliver` passes the request to the replica, and is called once the response can be
    /// intercepted.
    func ask(
        group: UInt64,
        as peer: ReplicaID,
        within nanoseconds: Int64,
        on loop: EventLoop,
        isCompletedBy: @escaping @Sendable (ReplicaResponse) -> Bool,
        deliver: () async throws(RaftCallError) -> Void
    ) async throws(RaftCallError) -> ReplicaResponse {
        let question = Question(isCompletedBy: isCompletedBy, response: PendingResponse())
        let key = Key(group: group, peer: peer)
        questions.withLock { $0[key, default: []].append(question) }
        count.add(1, ordering: .releasing)
        defer { forget(question, key) }
        let timer = loop.schedule(after: nanoseconds) {
            question.response.keep(
                .failure(.noResponse("group \(group) ignored the call, or timed out"))
            )
        }
        defer { timer.cancel() }
        try await deliver()
        return try await question.response.value()
    }

    private func forget(_ question: Question, _ key: Key) {
        questions.withLock { questions in
            let index = questions[key]?.firstIndex { $0.response === question.response }
            if let index { _ = remove(index, key, from: &questions) }
        }
    }
}

/// A replica's response to a call.
enum ReplicaResponse: Sendable, Equatable {
    case message(Message)
    case snapshot(SnapshotResponse)
}

extension Message {
    /// Returns whether `reply`, sent to this message's sender, is the response to this message.
    ///
    /// Raft's responses do not identify their request, so they are matched by their content, which
    /// is also all that the requester would use.
    func isCompleted(by reply: Message) -> Bool {
        guard reply.to == from, reply.term >= term else { return false }
        switch (body, reply.body) {
        case (.append(let append), .appendResponse(let response)):
            if reply.term > term { return true }
            return response.rejection == nil
                ? response.index >= append.previousIndex
                : response.index == append.previousIndex
        case (.heartbeat(let heartbeat), .heartbeatResponse(let round)):
            return heartbeat.round == round
        case (.heartbeat, .appendResponse): return reply.term > term
        case (.heartbeat, .lostEntries): return true
        case (.vote, .voteResponse), (.preVote, .preVoteResponse): return true
        default: return false
        }
    }
}

/// A result that a task waits for; only the first one is kept.
final class PendingResponse<Value: Sendable>: Sendable {
    private enum State {
        case empty
        case awaited(UnsafeContinuation<Result<Value, RaftCallError>, Never>)
        case kept(Result<Value, RaftCallError>)
    }

    private let state = Mutex(State.empty)

    func keep(_ result: Result<Value, RaftCallError>) {
        let waiting = state.withLock {
            state -> UnsafeContinuation<Result<Value, RaftCallError>, Never>? in
            switch state {
            case .kept: return nil
            case .empty:
                state = .kept(result)
                return nil
            case .awaited(let continuation):
                state = .kept(result)
                return continuation
            }
        }
        waiting?.resume(returning: result)
    }

    /// Waits for the result; only one task may wait at a time.
    func value() async throws(RaftCallError) -> Value {
        let result = await withUnsafeContinuation {
            (continuation: UnsafeContinuation<Result<Value, RaftCallError>, Never>) in
            let kept = state.withLock { state -> Result<Value, RaftCallError>? in
                if case .kept(let result) = state { return result }
                state = .awaited(continuation)
                return nil
            }
            if let kept { continuation.resume(returning: kept) }
        }
        return try result.get()
    }
}
