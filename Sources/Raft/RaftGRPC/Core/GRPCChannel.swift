import Bytes
import CGRPC
import Platform

/// A connection to another node, which gRPC opens, maintains and reopens with backoff.
final class GRPCChannel: @unchecked Sendable {
    // Unchecked: gRPC's channels are safe to use from any thread.
    fileprivate let channel: OpaquePointer
    private let completions: CompletionThread
    /// Sent with every call, for the peer's ``CallAuthenticator``.
    private let token: ByteSlice?

    init(
        to address: SocketAddress,
        maxMessageBytes: Int,
        token: ByteSlice? = nil,
        _ credentials: ChannelCredentials,
        _ completions: CompletionThread
    ) {
        self.completions = completions
        self.token = token
        let arguments = GRPCArguments([
            ("grpc.max_receive_message_length", maxMessageBytes),
            ("grpc.max_send_message_length", -1),
            // Channels to one address do not share a connection: bulk must not delay liveness.
            ("grpc.use_local_subchannel_pool", 1),
            ("grpc.enable_retries", 0),
            ("grpc.enable_http_proxy", 0),
            ("grpc.service_config_disable_resolution", 1),
            // A restarted container has a new address, and the default is 30 s.
            ("grpc.dns_min_time_between_resolutions_ms", 1000),
            ("grpc.initial_reconnect_backoff_ms", 100),
            ("grpc.max_reconnect_backoff_ms", 1000),
            // Despite its name, this is the timeout of one connection attempt.
            ("grpc.min_reconnect_backoff_ms", 2000),
            ("grpc.keepalive_time_ms", 10_000),
            ("grpc.keepalive_timeout_ms", 5_000),
            ("grpc.http2.max_pings_without_data", 0),
        ])
        let made = arguments.withUnsafe {
            cgrpc_channel_create(
                "\(address)",
                credentials.pointer,
                $0.baseAddress,
                $0.count
            )
        }
        guard let made else { preconditionFailure("gRPC made no channel to \(address)") }
        channel = made
    }

    deinit { grpc_channel_destroy(channel) }

    /// Makes a unary call; `body` is called on gRPC's thread.
    func call(
        _ method: RaftService.Method,
        _ request: ByteRope,
        within nanoseconds: Int64,
        _ body: @escaping @Sendable (Result<ByteSlice, RaftCallError>) -> Void
    ) {
        open(method, within: nanoseconds).ask(request, body)
    }

    /// Opens a client-streaming call; see ``ClientCall``.
    func open(_ method: RaftService.Method, within nanoseconds: Int64 = -1) -> ClientCall {
        ClientCall(self, completions, method, token: token, within: nanoseconds)
    }
}

/// The client side of one call, usable from any thread.
///
/// Every pending batch retains the call, so that the memory that gRPC writes to stays valid.
final class ClientCall: @unchecked Sendable {
    // Unchecked: gRPC's calls are safe to use from any thread, and their output is read only in the
    // completion of the batch that requested it.
    private let call: UnsafeMutablePointer<cgrpc_call>
    /// Kept alive: a call that waits for name resolution on a destroyed channel may never end.
    private let owner: GRPCChannel

    fileprivate init(
        _ owner: GRPCChannel,
        _ completions: CompletionThread,
        _ method: RaftService.Method,
        token: ByteSlice?,
        within nanoseconds: Int64
    ) {
        guard let call = cgrpc_call_make() else { preconditionFailure("no memory for a call") }
        self.call = call
        self.owner = owner
        let deadline = cgrpc_deadline(nanoseconds)
        cgrpc_open(call, owner.channel, completions.queue, method.rawValue, deadline)
        token?.withUnsafeBytes { cgrpc_set_token(call, $0.baseAddress, $0.count) }
    }

    deinit { cgrpc_call_free(call) }

    fileprivate func ask(
        _ request: ByteRope,
        _ body: @escaping @Sendable (Result<ByteSlice, RaftCallError>) -> Void
    ) {
        Completion.expect({ [self] _ in body(result()) }) { tag in
            cgrpc_call_unary(call, makeByteBuffer([request]), tag)
        }
    }

    /// Opens a stream of requests.
    ///
    /// - Parameter ended: Called once, with the response or the error that ended the call.
    func begin(_ ended: @escaping @Sendable (Result<ByteSlice, RaftCallError>) -> Void) {
        let begun = Completion.makeTag { [self] _ in _ = self }
        Completion.expect({ [self] _ in ended(result()) }) { tag in
            cgrpc_call_stream(call, begun, tag)
        }
    }

    /// Sends the next request; only one may be in flight.
    func send(_ request: [ByteRope], _ sent: @escaping @Sendable (Bool) -> Void) {
        Completion.expect({ [self] succeeded in
            _ = self
            sent(succeeded)
        }) { tag in cgrpc_send(call, makeByteBuffer(request), tag) }
    }

    /// Signals that no more requests follow.
    func halfClose() {
        Completion.expect({ [self] _ in _ = self }) { tag in cgrpc_half_close(call, tag) }
    }

    func cancel() { grpc_call_cancel(call.pointee.call, nil) }

    private func result() -> Result<ByteSlice, RaftCallError> {
        let response = call.takeMessage()
        if call.pointee.status == GRPC_STATUS_OK, let response { return .success(response) }
        return .failure(
            RaftCallError(
                call.pointee.status.rawValue,
                text(of: call.pointee.status_text),
                detail()
            )
        )
    }

    private func detail() -> ErrorDetail? {
        guard let trailer = cgrpc_trailer(call, ErrorDetail.key) else { return nil }
        let bytes = UnsafeRawBufferPointer(
            start: cgrpc_slice_start(trailer),
            count: cgrpc_slice_count(trailer)
        )
        return try? ErrorDetail(protobuf: ByteSlice(copying: bytes))
    }
}
