import Bytes
import Platform
import ProtobufWire
import Raft
import RaftRuntime
import Synchronization

/// The identity that a node presents in calls, as caller and as server.
package struct ServiceIdentity: Sendable, Equatable {
    package let cluster: String
    package let node: ReplicaID
    /// The start time of this process, in wall-clock nanoseconds; 0 if it sends none.
    package let incarnation: UInt64
    /// The id of the node's data directory; empty if it sends none.
    package var directory = ""

    package init(cluster: String, node: ReplicaID, incarnation: UInt64 = 0) {
        self.cluster = cluster
        self.node = node
        self.incarnation = incarnation
    }

    /// Returns the header with which this node's calls to `peer` start.
    package func header(to peer: ReplicaID) -> CallHeader {
        var header = CallHeader(
            clusterID: cluster,
            from: node.rawValue,
            to: peer.rawValue,
            incarnation: incarnation
        )
        header.directory = directory
        return header
    }
}

/// Dispatches the calls of `proto/raft_rpc.proto` from gRPC to the node, and returns their
/// responses.
///
/// gRPC's thread decodes a call and passes it to an event loop, where it runs as its own task.
package final class RaftService: Sendable {
    enum Method: String, CaseIterable {
        case appendEntries = "/chronik.raft.RaftService/AppendEntries"
        case requestVote = "/chronik.raft.RaftService/RequestVote"
        case installSnapshot = "/chronik.raft.RaftService/InstallSnapshot"
        case readIndex = "/chronik.raft.RaftService/ReadIndex"
        case queryMetadata = "/chronik.raft.RaftService/QueryMetadata"
        case forwardWrite = "/chronik.raft.RaftService/ForwardWrite"
        case stream = "/chronik.raft.RaftService/Stream"
        case exchangeMembers = "/chronik.raft.RaftService/ExchangeMembers"
    }

    /// Throws unless the presented certificate, in PEM, belongs to the node.
    package typealias Vouch = @Sendable (ByteSlice?, ReplicaID) throws -> Void

    let identity: ServiceIdentity
    let handler: any RaftServiceHandler
    let responses: CallResponses
    let delegate: any RaftTransportDelegate
    private let authenticator: (any CallAuthenticator)?
    private let vouch: Vouch?
    private let members: (any MemberService)?
    private let verifier: (any PeerVerifier)?
    /// Called with a node that has opened a stream.
    let onArrival: @Sendable (ReplicaID) -> Void
    let incarnations = NodeIncarnations()
    private let loops: [EventLoop]
    private let nextLoop = Atomic(0)
    /// How long a call waits for a replica, which ignores some messages without a response.
    private let responseTimeout = Int64.seconds(2)
    /// How long a call waits for a replica to install a snapshot.
    private let installTimeout = Int64.seconds(60)
    let malformed: Counter
    let oversized: Counter
    private let refused: Counter

    /// Creates the service of a node.
    ///
    /// - Parameters:
    ///   - identity: The node's identity.
    ///   - handler: Executes the calls.
    ///   - responses: The replicas send through it, so that calls receive their responses.
    ///   - delegate: Receives the frames that arrive.
    ///   - authenticator: Checks every call before any of its messages is read.
    ///   - vouch: Checks that a caller's certificate matches the node id that it claims.
    ///   - members: Serves `ExchangeMembers`, and knows the removed nodes.
    ///   - verifier: Checks the data directory of a caller that names one.
    ///   - onArrival: Called with a node that has opened a stream.
    ///   - metrics: The registry in which refused calls are counted.
    ///   - loops: The loops on which calls run.
    package init(
        identity: ServiceIdentity,
        handler: any RaftServiceHandler,
        responses: CallResponses,
        delegate: any RaftTransportDelegate,
        authenticator: (any CallAuthenticator)? = nil,
        vouch: Vouch? = nil,
        members: (any MemberService)? = nil,
        verifier: (any PeerVerifier)? = nil,
        onArrival: @escaping @Sendable (ReplicaID) -> Void = { _ in },
        metrics: MetricsRegistry = MetricsRegistry(),
        loops: [EventLoop]
    ) {
        precondition(!loops.isEmpty, "a service without a loop")
        self.identity = identity
        self.handler = handler
        self.responses = responses
        self.delegate = delegate
        self.authenticator = authenticator
        self.vouch = vouch
        self.members = members
        self.verifier = verifier
        self.onArrival = onArrival
        malformed = metrics.counter(
            "raft_calls_malformed_total",
            "Malformed messages of calls on the Raft port."
        )
        oversized = metrics.counter(
            "raft_calls_oversized_total",
            "Messages of calls on the Raft port refused for their length."
        )
        refused = metrics.counter(
            "raft_calls_refused_total",
            "Calls and streams refused for who makes them or whom they are meant for."
        )
        self.loops = loops
    }

    /// Returns the loop for a peer's frames, which is always the same so that they stay in order.
    func loop(of peer: UInt64) -> EventLoop { loops[Int(peer % UInt64(loops.count))] }

    // MARK: On gRPC's thread

    func serve(_ call: ServerCall) {
        do {
            if call.path == Method.exchangeMembers.rawValue {
                try authenticator?.checkMemberCall(token: call.token)
            } else {
                try authenticator?.check(token: call.token, certificate: call.certificate)
            }
        } catch {
            refused.increment()
            let code = StatusCode.unauthenticated.rawValue
            return call.finish(.failure(.status(code: code, text: "\(error)")))
        }
        expectMessage(of: call)
        switch Method(rawValue: call.path) {
        case .appendEntries: respond(call, appendEntries)
        case .requestVote: respond(call, requestVote)
        case .installSnapshot: SnapshotStream(call, self).receive()
        case .readIndex: respond(call, readIndex)
        case .queryMetadata: respond(call, queryMetadata)
        case .forwardWrite: respond(call, forwardWrite)
        case .stream: FrameStream(call, self).receive()
        case .exchangeMembers: respond(call, exchangeMembers)
        case nil: call.finish(.failure(.notSupported("no method \(call.path)")))
        }
    }

    private func exchangeMembers(
        _ request: MemberExchange,
        _ work: Work
    ) async throws(RaftCallError) -> MemberExchange {
        guard let members else { throw .notSupported("this node has no member list") }
        let response = members.exchange(request.payload) {
            authenticator?.isOf(certificate: work.call.certificate, host: $0) ?? true
        }
        guard let response else { throw .malformed("not a request for the member list") }
        return MemberExchange(payload: response)
    }

    /// Returns the timeout for a replica's response.
    func timeout(for call: ServerCall) -> Int64 {
        max(0, min(responseTimeout, call.nanosecondsLeft))
    }

    /// Returns the timeout for installing a whole snapshot.
    func snapshotTimeout(for call: ServerCall) -> Int64 {
        max(0, min(installTimeout, call.nanosecondsLeft))
    }

    /// The timeout in nanoseconds for a call's first message, before which the caller is
    /// unidentified.
    private static let idleTimeout = Int64.seconds(60)

    private func expectMessage(of call: ServerCall) {
        let loop = loops[0]
        loop.execute { [weak call] in
            _ = loop.schedule(after: Self.idleTimeout) { call?.finishIfIdle() }
        }
    }

    /// Waits for the next message of a call; `nil` once its caller has no more.
    func receive<Request: ProtobufMessage & SendableMetatype>(
        from call: ServerCall,
        _ take: @escaping @Sendable (Result<Request?, RaftCallError>) -> Void
    ) {
        call.receive { [self] bytes in
            guard let bytes else { return take(.success(nil)) }
            do throws(ProtobufError) {
                take(.success(try Request(protobuf: bytes)))
            } catch {
                malformed.increment()
                take(.failure(RaftCallError(error)))
            }
        }
    }

    private func respond<
        Request: ProtobufMessage & Sendable,
        HandlerResponse: ProtobufMessage & SendableMetatype
    >(
        _ call: ServerCall,
        _ body:
            @escaping @Sendable (Request, Work) async throws(RaftCallError) -> HandlerResponse
    ) {
        receive(from: call) { [self] (message: Result<Request?, RaftCallError>) in
            switch message {
            case .failure(let error): call.finish(.failure(error))
            case .success(nil):
                // Not counted as malformed, because a caller that disconnects before its request
                // looks the same.
                call.finish(.failure(.malformed("a call without a request")))
            case .success(let request?):
                let turn = nextLoop.add(1, ordering: .relaxed).newValue
                let loop = loops[Int(UInt(bitPattern: turn) % UInt(loops.count))]
                run(call, on: loop) { work async throws(RaftCallError) in
                    try await body(request, work).encoded()
                }
            }
        }
    }

    /// A call in progress, with its loop and its timeout.
    struct Work: Sendable {
        let call: ServerCall
        let loop: EventLoop
        let timeout: Int64
    }

    func run(
        _ call: ServerCall,
        on loop: EventLoop,
        _ body: @escaping @Sendable (Work) async throws(RaftCallError) -> ByteRope
    ) {
        loop.execute { [self] in
            // Do not start a call that the client has abandoned.
            guard !call.isOver else { return call.finish(.failure(.cancelled)) }
            let work = Work(call: call, loop: loop, timeout: timeout(for: call))
            Task.immediate(executorPreference: loop) {
                let result: Result<ByteRope, RaftCallError>
                do throws(RaftCallError) {
                    result = .success(try await body(work))
                } catch {
                    result = .failure(error)
                }
                call.finish(result)
            }
        }
    }

    // MARK: Checking the caller

    /// Refuses calls that are addressed to another node or cluster, or come from an unknown node.
    func check(
        _ header: CallHeader,
        of call: ServerCall,
        nodesOnly: Bool = false
    ) async throws(RaftCallError) {
        do throws(RaftCallError) {
            try await admit(header, of: call, nodesOnly: nodesOnly)
        } catch {
            refused.increment()
            throw error
        }
    }

    private func admit(
        _ header: CallHeader,
        of call: ServerCall,
        nodesOnly: Bool
    ) async throws(RaftCallError) {
        guard header.clusterID == identity.cluster else {
            throw .wrongCluster(theirs: header.clusterID, ours: identity.cluster)
        }
        guard header.to == 0 || header.to == identity.node.rawValue else {
            throw .wrongNode(asked: header.to, this: identity.node.rawValue)
        }
        guard header.from != 0 else {
            if nodesOnly { throw .unknownNode(0) }
            return
        }
        guard header.from != identity.node.rawValue else { throw .duplicateNode(header.from) }
        if members?.isRemoved(directory: header.directory) == true {
            throw .unknownNode(header.from)
        }
        try await handler.admit(ReplicaID(header.from))
        do {
            try vouch?(call.certificate, ReplicaID(header.from))
        } catch {
            throw .status(code: StatusCode.unauthenticated.rawValue, text: "\(error)")
        }
        try verifyDirectory(header)
        try incarnations.check(header)
    }

    private func verifyDirectory(_ header: CallHeader) throws(RaftCallError) {
        guard let verifier, !header.directory.isEmpty else { return }
        let peer = ReplicaID(header.from)
        do {
            try verifier.verify(peer, stamp: header.stamp.isEmpty ? nil : header.stamp, after: nil)
        } catch {
            // After a timeout the caller opens its stream again without a pause, with a new stamp.
            if error.isRetriable { throw .deadlineExceeded }
            throw .status(code: StatusCode.failedPrecondition.rawValue, text: error.description)
        }
    }
}

/// The current incarnation of each node, according to its open streams.
///
/// Two processes with one node id are distinguished by their start times. The later one wins only
/// while it has a stream open, so that a clock that was set back cannot lock a node out
/// permanently.
final class NodeIncarnations: Sendable {
    private struct Incarnation {
        var incarnation: UInt64
        var streams: Int
    }

    private let incarnations = Mutex<[UInt64: Incarnation]>([:])

    func check(_ header: CallHeader) throws(RaftCallError) {
        let latest = incarnations.withLock { $0[header.from]?.incarnation }
        if let latest, header.incarnation != 0, header.incarnation < latest {
            throw .oldIncarnation(
                node: header.from,
                theirs: header.incarnation,
                latest: latest
            )
        }
    }

    func opened(_ header: CallHeader) {
        guard header.incarnation != 0 else { return }
        incarnations.withLock { incarnations in
            var entry =
                incarnations[header.from]
                ?? Incarnation(incarnation: header.incarnation, streams: 0)
            if entry.incarnation != header.incarnation {
                entry = Incarnation(incarnation: header.incarnation, streams: 0)
            }
            entry.streams += 1
            incarnations[header.from] = entry
        }
    }

    func closed(_ header: CallHeader) {
        guard header.incarnation != 0 else { return }
        incarnations.withLock { incarnations in
            guard var entry = incarnations[header.from],
                entry.incarnation == header.incarnation
            else {
                return
            }
            entry.streams -= 1
            incarnations[header.from] = entry.streams > 0 ? entry : nil
        }
    }
}
