import Bytes
import Platform
import ProtobufWire
import Raft
import RaftRuntime

@testable import RaftGRPC

/// Calls the `RaftService` of one node.
///
/// Connects with the first call. A call that fails because nobody is there fails at once while gRPC
/// waits to try again.
final class RaftServiceClient: Sendable {
    private let completions: CompletionThread
    private let channel: GRPCChannel

    init(
        at address: SocketAddress,
        maxMessageBytes: Int = 66 << 20,
        credentials: CredentialFiles? = nil
    ) {
        completions = CompletionThread(name: "grpc-calls")
        channel = GRPCChannel(
            to: address,
            maxMessageBytes: maxMessageBytes,
            ChannelCredentials(credentials),
            completions
        )
    }

    deinit { completions.stop() }

    func appendEntries(
        _ request: AppendEntriesRequest,
        within nanoseconds: Int64
    ) async throws(RaftCallError) -> AppendEntriesResponse {
        try await call(.appendEntries, request, within: nanoseconds)
    }

    func requestVote(
        _ request: RequestVoteRequest,
        within nanoseconds: Int64
    ) async throws(RaftCallError) -> RequestVoteResponse {
        try await call(.requestVote, request, within: nanoseconds)
    }

    func forwardWrite(
        _ request: ForwardWriteRequest,
        within nanoseconds: Int64
    ) async throws(RaftCallError) -> ForwardWriteResponse {
        try await call(.forwardWrite, request, within: nanoseconds)
    }

    /// Sends a snapshot, piece by piece, and returns how much of it the follower has.
    ///
    /// `next` gives the next piece, and `nil` after the last. The follower may have less than was
    /// sent, or want no more.
    func installSnapshot(
        _ header: CallHeader,
        _ route: GroupRoute,
        term: Term,
        _ metadata: SnapshotMetadata,
        within nanoseconds: Int64,
        next: () async -> SnapshotChunk?
    ) async throws(RaftCallError) -> InstallSnapshotResponse {
        let call = channel.open(.installSnapshot, within: nanoseconds)
        let response = PendingResponse<ByteSlice>()
        call.begin { response.keep($0) }
        var request = InstallSnapshotRequest()
        request.header = header
        request.route = route
        request.term = term.rawValue
        request.snapshot = Snapshot(metadata: metadata, payload: .empty)
        while let chunk = await next() {
            request.chunk = chunk
            let piece = request.encoded()
            let isSent = await withUnsafeContinuation { continuation in
                call.send([piece]) { continuation.resume(returning: $0) }
            }
            guard isSent else { break }
            request = InstallSnapshotRequest()
        }
        call.halfClose()
        return try decode(try await response.value())
    }

    private func call<Request: ProtobufMessage, Response: ProtobufMessage>(
        _ method: RaftService.Method,
        _ request: Request,
        within nanoseconds: Int64
    ) async throws(RaftCallError) -> Response {
        let response = PendingResponse<ByteSlice>()
        channel.call(method, request.encoded(), within: nanoseconds) { response.keep($0) }
        return try decode(try await response.value())
    }

    private func decode<Response: ProtobufMessage>(
        _ bytes: ByteSlice
    ) throws(RaftCallError) -> Response {
        do throws(ProtobufError) {
            return try Response(protobuf: bytes)
        } catch {
            throw .malformed("the response of the node called: \(error)")
        }
    }
}
