import Bytes
import CGRPC
import Glibc
import Synchronization

/// The server side of one call, usable from any thread.
///
/// The memory that gRPC writes to stays valid until the call is finished and every batch has
/// completed. No batch is started after that.
final class ServerCall: @unchecked Sendable {
    // Unchecked: gRPC's calls are safe to use from any thread. `message` is read only by the
    // completion of the one pending receive, and the rest is set before the call is shared.
    private let call: UnsafeMutablePointer<cgrpc_call>
    private let isFinished = Atomic(false)
    private let hasEnded = Atomic(false)
    /// Whether any receive has completed.
    private let hasSpoken = Atomic(false)
    /// The number of pending batches, plus one until the call is finished.
    private let uses = Atomic(1)
    private let onOversized: @Sendable () -> Void
    private let onRelease: @Sendable (ServerCall) -> Void

    /// The called method's path, which is set by ``begin()``.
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

    /// Waits for a client's call; after a failure, the call's memory is freed.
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

    /// Reads the call's details; call it once a client's call has arrived.
    func begin() {
        path = text(of: call.pointee.details.method)
        deadline = call.pointee.details.deadline
        start({ [self] _ in hasEnded.store(true, ordering: .releasing) }) { tag in
            cgrpc_watch_close(call, tag)
        }
    }

    /// Whether the call has ended, so that no client waits for the response.
    var isOver: Bool { hasEnded.load(ordering: .acquiring) }

    /// The caller's certificate in PEM; `nil` if it presented none, or the call is over.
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

    /// The time left until the deadline; `Int64.max` if the caller set none.
    var nanosecondsLeft: Int64 { cgrpc_nanoseconds_until(deadline) }

    /// Receives the next message, or `nil` if there are no more or the call is broken.
    ///
    /// It does nothing if the call is finished.
    func receive(_ body: @escaping @Sendable (ByteSlice?) -> Void) {
        start(
            { [self] succeeded in
                // A message arrived, but gRPC refused it.
                if !succeeded && cgrpc_call_had_message(call) != 0 { onOversized() }
                hasSpoken.store(true, ordering: .relaxed)
                body(succeeded ? call.takeMessage() : nil)
            },
            from: { tag in cgrpc_receive(call, tag) }
        )
    }

    /// Ends the call if no message has arrived yet.
    func finishIfIdle() {
        if !hasSpoken.load(ordering: .relaxed) { finish(.failure(.deadlineExceeded)) }
    }

    /// Ends the call, unless it has already been finished.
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

    /// Retains the memory that gRPC writes to until ``release()``; false if it is already freed.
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
