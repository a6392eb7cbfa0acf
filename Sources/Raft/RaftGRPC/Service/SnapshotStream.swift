import Bytes
import Platform
import Raft
import RaftRuntime
import Synchronization

/// The server's end of a snapshot that is sent in a call.
///
/// The follower responds to the offer and to each chunk before the next is read, so nothing queues
/// up.
final class SnapshotStream: Sendable {
    private struct Offer: Sendable {
        let group: UInt64
        let message: Message
        let metadata: SnapshotMetadata
        let content: UInt64

        var from: ReplicaID { message.from }

        func isCompleted(by reply: ReplicaResponse) -> Bool {
            switch reply {
            case .snapshot(let reply):
                return reply.index == metadata.index && reply.term == metadata.term
                    && reply.content == content
            case .message(let reply):
                guard case .appendResponse(let response) = reply.body else { return false }
                return reply.term > message.term || response.index >= metadata.index
            }
        }
    }

    private enum Step {
        /// The follower expects the next chunk of the stream.
        case goesOn
        case ends(InstallSnapshotResponse)
    }

    private let call: ServerCall
    private let service: RaftService
    /// Set with the first message.
    private let offer = Mutex<Offer?>(nil)
    private let lastResponse = Mutex<SnapshotResponse?>(nil)

    init(_ call: ServerCall, _ service: RaftService) {
        self.call = call
        self.service = service
    }

    func receive() { service.receive(from: call) { [self] in received($0) } }

    private func received(_ message: Result<InstallSnapshotRequest?, RaftCallError>) {
        switch message {
        case .failure(let error): call.finish(.failure(error))
        case .success(nil): end()
        case .success(let request?):
            let from = request.header?.from ?? offer.withLock { $0?.from.rawValue ?? 0 }
            let loop = service.loop(of: from)
            loop.execute { [self] in
                Task.immediate(executorPreference: loop) {
                    do throws(RaftCallError) {
                        try await take(request, on: loop)
                    } catch {
                        if case .malformed = error { service.malformed.increment() }
                        call.finish(.failure(error))
                    }
                }
            }
        }
    }

    /// Ends the call when the sender stops before the snapshot is complete.
    private func end() {
        guard let reply = lastResponse.withLock({ $0 }) else {
            return call.finish(.failure(.malformed("nothing was offered")))
        }
        var response = InstallSnapshotResponse()
        response.response = reply
        call.finish(.success(response.encoded()))
    }

    private func take(
        _ request: InstallSnapshotRequest,
        on loop: EventLoop
    ) async throws(RaftCallError) {
        var step = Step.goesOn
        let offer: Offer
        if let known = self.offer.withLock({ $0 }) {
            guard request.header == nil, request.snapshot == nil, request.chunk != nil else {
                throw .malformed("only snapshot chunks may follow the first message")
            }
            offer = known
        } else {
            offer = try await makeOffer(request)
            self.offer.withLock { $0 = offer }
            step = try await deliver(offer, on: loop, next: request.chunk?.offset)
        }
        if case .goesOn = step, let chunk = request.chunk {
            step = try await deliver(chunk, of: offer, on: loop)
        }
        switch step {
        case .goesOn: receive()
        case .ends(let response): call.finish(.success(response.encoded()))
        }
    }

    /// Validates the sender and its offer, once for the whole call.
    private func makeOffer(
        _ request: InstallSnapshotRequest
    ) async throws(RaftCallError) -> Offer {
        guard let header = request.header, let route = request.route,
            let snapshot = request.snapshot
        else { throw .malformed("a snapshot needs a header, a route and metadata") }
        guard request.term > 0 else { throw .malformed("a leader without a term") }
        guard let content = snapshot.contentID else {
            throw .malformed("a snapshot's payload of \(snapshot.payload.count) bytes, more than 8")
        }
        try await service.check(header, of: call, nodesOnly: true)
        let group = try await service.handler.group(at: route)
        let term = try await service.handler.term(of: group)
        guard request.term >= term.rawValue else {
            throw .raft(.rejected(.notLeader(leader: nil)))
        }
        let message = Message(
            from: ReplicaID(header.from),
            to: service.identity.node,
            term: Term(request.term),
            body: .snapshot(snapshot)
        )
        return Offer(
            group: group,
            message: message,
            metadata: snapshot.metadata,
            content: content
        )
    }

    private func deliver(
        _ offer: Offer,
        on loop: EventLoop,
        next: UInt64?
    ) async throws(RaftCallError) -> Step {
        let message = GroupMessage(group: offer.group, message: offer.message)
        let response = try await service.responses.ask(
            group: offer.group,
            as: offer.from,
            within: service.timeout(for: call),
            on: loop,
            isCompletedBy: { offer.isCompleted(by: $0) },
            deliver: { () async throws(RaftCallError) in
                try await service.handler.step(message)
            }
        )
        return step(after: response, next: next)
    }

    private func deliver(
        _ chunk: SnapshotChunk,
        of offer: Offer,
        on loop: EventLoop
    ) async throws(RaftCallError) -> Step {
        var piece = chunk
        piece.group = offer.group
        piece.index = offer.metadata.index
        piece.term = offer.metadata.term
        piece.content = offer.content
        let end = piece.offset &+ UInt64(piece.bytes.count)
        let isLast = piece.isLast
        let delivered = piece
        let response = try await service.responses.ask(
            group: offer.group,
            as: offer.from,
            within: isLast ? service.snapshotTimeout(for: call) : service.timeout(for: call),
            on: loop,
            isCompletedBy: { response in
                // After the last chunk, wait for the installation, not just for the chunk's
                // response.
                if isLast, case .snapshot(let taken) = response, taken.received == end,
                    !taken.isRefused
                {
                    return false
                }
                return offer.isCompleted(by: response)
            },
            deliver: { () async throws(RaftCallError) in
                service.delegate.received(.snapshotChunk(delivered), from: offer.from)
            }
        )
        return step(after: response, next: end)
    }

    /// Decides how to continue after a response, given that the next chunk starts at `next`.
    private func step(after reply: ReplicaResponse, next: UInt64?) -> Step {
        var response = InstallSnapshotResponse()
        switch reply {
        case .snapshot(let taken):
            lastResponse.withLock { $0 = taken }
            if !taken.isRefused, let next, taken.received == next { return .goesOn }
            response.response = taken
        case .message(let message):
            response.term = message.term.rawValue
            if case .appendResponse(let installed) = message.body {
                response.installed = installed
            }
        }
        return .ends(response)
    }
}
