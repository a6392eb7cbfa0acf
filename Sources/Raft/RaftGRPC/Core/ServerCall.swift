import Bytes
import CGRPC
import Glibc
import Synchronization

/// One call at the server, from any thread.
///
/// What gRPC writes to lives until the call is finished and every batch was reported; a batch that
/// would come after that is not started.
final class ServerCall: @unchecked Sendable {
    // Unchecked: gRPC's calls are safe to use from any thread; `message` is only looked at by the
    // report of the one receive under way, the rest before the call is handed on.
    private let call: UnsafeMutablePointer<cgrpc_call>
    private let isFinished = Atomic(false)
    private let hasEnded = Atomic(false)
    /// The caller has said something.
    private let hasSpoken = Atomic(false)
    /// Batches under way, and one more until the call is finished.
    private let uses = Atomic(1)
    private let onOversized: @Sendable () -> Void
    private let onRelease: @Sendable (ServerCall) -> Void

    /// What is called; known once it has begun.
    private(set) var path = ""
    private var deadline = gpr_timespec()

    /// - Parameters:
    ///   - onOversized: Called when gRPC refuses a message for its length, which ends the call.
    ///   - onRelease: Called when the call is over and gRPC has forgotten it.
    init(
        onOversized: @escaping @Sendable () -> Void,
        onRelease: @escaping @Sendable (ServerCall) -> Void
    ) {
        guard let call = cgrpc_call_make() else { preconditionFailure("no memory for a call") }
        self.call = call
        self.onOversized = onOversized
        self.onRelease = onRelease
    }

    /// Waits for a client to call; after a failure the call is gone.
    func accept(
        from server: OpaquePointer,
        _ queue: OpaquePointer,
        _ body: @escaping @Sendable (Bool) -> Void
    ) {
        Completion.expect({ [self] succeeded in
            if !succeeded { cgrpc_call_free(call) }
            body(succeeded)
        }) { tag in cgrpc_request_call(server, queue, call, tag) }
    }

    /// Call once a client has called.
    func begin() {
        path = text(of: call.pointee.details.method)
        deadline = call.pointee.details.deadline
        start({ [self] _ in hasEnded.store(true, ordering: .releasing) }) { tag in
            cgrpc_watch_close(call, tag)
        }
    }

    /// Whether nobody waits for the answer any more.
    var isOver: Bool { hasEnded.load(ordering: .acquiring) }

    /// What the caller's certificate is, PEM; `nil` when it has shown none, or the call is over.
    var certificate: ByteSlice? {
        guard hold() else { return nil }
        defer { release() }
        var count = 0
        guard let copy = cgrpc_call_certificate(call, &count) else { return nil }
        defer { free(copy) }
        return ByteSlice(copying: UnsafeRawBufferPointer(start: copy, count: count))
    }

    /// The token in the caller's metadata; `nil` when there is none, or the call is over.
    var token: ByteSlice? {
        guard hold() else { return nil }
        defer { release() }
        guard let value = cgrpc_call_token(call) else { return nil }
        let (start, count) = (cgrpc_slice_start(value), cgrpc_slice_count(value))
        return ByteSlice(copying: UnsafeRawBufferPointer(start: start, count: count))
    }

    /// Time left for the answer; `Int64.max` when the caller set none.
    var nanosecondsLeft: Int64 { cgrpc_nanoseconds_until(deadline) }

    /// The next message; `nil` when there are no more, or the call is broken.
    ///
    /// Nothing happens when the call is finished.
    func receive(_ body: @escaping @Sendable (ByteSlice?) -> Void) {
        start(
            { [self] succeeded in
                // A message was there, and gRPC itself did not take it.
                if !succeeded && cgrpc_call_had_message(call) != 0 { onOversized() }
                hasSpoken.store(true, ordering: .relaxed)
                body(succeeded ? call.takeMessage() : nil)
            },
            from: { tag in cgrpc_receive(call, tag) }
        )
    }

    /// Ends a call of which nothing has come yet.
    func finishIfIdle() {
        if !hasSpoken.load(ordering: .relaxed) { finish(.failure(.deadlineExceeded)) }
    }

    /// Ends the call; a second time does nothing.
    func finish(_ result: Result<ByteRope, RaftCallError>) {
        guard !isFinished.exchange(true, ordering: .acquiringAndReleasing) else { return }
        switch result {
        case .success(let response):
            start({ _ in }) { tag in
                cgrpc_finish(call, makeByteBuffer([response]), GRPC_STATUS_OK, "", nil, nil, 0, tag)
            }
        case .failure(let error):
            finish(with: error.status)
        }
        release()
    }

    private func finish(with status: CallStatus) {
        let detail = status.detail?.encoded().joined() ?? ByteSlice()
        start({ _ in }) { tag in
            detail.withUnsafeBytes { detail in
                cgrpc_finish(
                    call,
                    nil,
                    grpc_status_code(rawValue: status.code.rawValue),
                    status.text,
                    ErrorDetail.key,
                    detail.baseAddress,
                    detail.count,
                    tag
                )
            }
        }
    }

    /// Starts a batch unless the call is gone.
    @discardableResult
    private func start(
        _ body: @escaping @Sendable (Bool) -> Void,
        from batch: (UnsafeMutableRawPointer) -> grpc_call_error
    ) -> Bool {
        guard hold() else { return false }
        Completion.expect(
            { [self] succeeded in
                body(succeeded)
                release()
            },
            from: batch
        )
        return true
    }

    /// Keeps what gRPC writes to until ``release()``; false when it is gone.
    private func hold() -> Bool {
        var known = uses.load(ordering: .acquiring)
        while known > 0 {
            let (exchanged, now) = uses.compareExchange(
                expected: known,
                desired: known + 1,
                ordering: .acquiringAndReleasing
            )
            if exchanged { return true }
            known = now
        }
        return false
    }

    private func release() {
        guard uses.subtract(1, ordering: .acquiringAndReleasing).newValue == 0 else { return }
        cgrpc_call_free(call)
        onRelease(self)
    }
}
