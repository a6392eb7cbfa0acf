import Bytes
import Platform
import ProtobufWire
import Synchronization

/// Calls `ExchangeMembers` at any address, each time on a new connection.
package final class MemberClient: Sendable {
    private let files: CredentialFiles?
    private let token: ByteSlice?
    /// Created with the first call, and kept until the process exits.
    private let shared = Mutex<(CompletionThread, ChannelCredentials)?>(nil)

    package init(credentials: CredentialFiles?, token: ByteSlice?) {
        files = credentials
        self.token = token
    }

    package func send(
        _ request: ByteSlice,
        to address: SocketAddress
    ) async throws(RaftCallError) -> ByteSlice {
        let (completions, credentials) = shared.withLock { shared in
            let made = shared ?? (CompletionThread(name: "grpc-members"), ChannelCredentials(files))
            shared = made
            return made
        }
        let channel = GRPCChannel(
            to: address,
            maxMessageBytes: 1 << 20,
            token: token,
            credentials,
            completions
        )
        defer { withExtendedLifetime(channel) {} }
        let response = PendingResponse<ByteSlice>()
        let message = MemberExchange(payload: request).encoded()
        channel.call(.exchangeMembers, message, within: .seconds(5)) {
            response.keep($0)
        }
        let bytes = try await response.value()
        do throws(ProtobufError) {
            return try MemberExchange(protobuf: bytes).payload
        } catch {
            throw .malformed("the response of the called node: \(error)")
        }
    }
}
