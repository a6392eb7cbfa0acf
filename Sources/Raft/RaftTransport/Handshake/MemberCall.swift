package import Bytes
package import Platform
package import Raft
import RaftRuntime

/// A stage that identifies nodes by the hosts in their certificates.
package protocol HostCheckingStage: StreamStage {
    /// Replaces the hosts at which the nodes are reached.
    func setHosts(_ hosts: [ReplicaID: String])
    func dialed(_ socket: Socket, toHost host: String) async throws -> Socket
    /// Whether the other side of an accepted socket has a certificate for the host.
    func isOf(_ socket: Socket, host: String) -> Bool
}

/// A connection for one request to a node's `MemberService`, from a node that need not be a peer.
///
/// The hello names stream 255 and no called node. After the secret exchange and the hello's
/// response, one call frame and one response frame follow. Release 0.1.0 refuses the hello.
package enum MemberCall {
    static let stream: UInt8 = 255
    private static let maxFrameBytes = 1 << 20

    package enum Failure: Error, CustomStringConvertible {
        case unsupported
        case noResponse

        package var description: String {
            switch self {
            case .unsupported: "it runs a release that no node can join; upgrade the cluster first"
            case .noResponse:
                "it did not respond as a node does; name a member's Raft port, and use the members'"
                    + " raft.transport and TLS settings"
            }
        }
    }

    /// Sends the request to whichever node listens at the address; runs on `loop`.
    package static func send(
        _ request: ByteSlice,
        to address: SocketAddress,
        _ configuration: FramedTransportConfiguration,
        on loop: EventLoop
    ) async throws -> ByteSlice {
        let plain = try await connect(
            to: address,
            within: configuration.connectNanoseconds,
            on: loop
        )
        let timer = loop.schedule(after: configuration.handshakeNanoseconds) { plain.close() }
        var socket = plain
        defer {
            timer.cancel()
            socket.close()
        }
        if let stage = configuration.stage {
            guard let stage = stage as? any HostCheckingStage else { throw Failure.unsupported }
            socket = try await stage.dialed(plain, toHost: address.host)
        }
        let reader = FrameReader(limit: maxFrameBytes, bufferBytes: FrameReader.greetingBufferBytes)
        let secret = configuration.secret
        let hello = Hello(
            versions: ProtocolVersion.spoken,
            stream: stream,
            caller: configuration.identity,
            called: ReplicaID(0),
            nonce: secret?.makeNonce(count: SecretExchange.nonceBytes) ?? ByteSlice()
        )
        do {
            try await socket.write(ByteRope(hello.bytes))
            try await SecretExchange(secret: secret, hello: hello, socket: socket, reader: reader)
                .runAsCaller()
            let response = try HelloResponse.read(
                try await reader.greeting(Envelope.response, from: socket)
            )
            guard response.refusal == nil else { throw Failure.unsupported }
            try await write(.call, request, to: socket)
            return try await read(.response, reader, from: socket)
        } catch  where error is GreetingError || error is NetworkError {
            throw Failure.noResponse
        }
    }

    /// Serves a caller that has sent a member call's hello and proved the secret.
    static func serve(
        _ service: any MemberService,
        _ configuration: FramedTransportConfiguration,
        _ socket: Socket,
        _ reader: FrameReader
    ) async throws {
        let reply = HelloResponse(
            versions: ProtocolVersion.spoken,
            responder: configuration.identity
        )
        try await socket.write(ByteRope(reply.bytes))
        let request = try await read(.call, reader, from: socket)
        let response = service.exchange(request) { host in
            guard let stage = configuration.stage else { return true }
            return (stage as? any HostCheckingStage)?.isOf(socket, host: host) ?? false
        }
        guard let response else { throw GreetingError.malformed }
        try await write(.response, response, to: socket)
    }

    private static func connect(
        to address: SocketAddress,
        within nanoseconds: Int64,
        on loop: EventLoop
    ) async throws -> Socket {
        // Unsafe: the attempt is only touched on `loop`.
        nonisolated(unsafe) let attempt = DialAttempt()
        let timer = loop.schedule(after: nanoseconds) {
            _ = attempt.settle(.failure(.refused(address: "\(address)", reason: "timed out")))
        }
        defer { timer.cancel() }
        Task.immediate(executorPreference: loop) {
            do throws(NetworkError) {
                let socket = try await loop.connect(address)
                if !attempt.settle(.success(socket)) { socket.close() }
            } catch {
                _ = attempt.settle(.failure(error))
            }
        }
        return try await attempt.value.get()
    }

    private static func write(
        _ kind: FrameHeader.Kind,
        _ body: ByteSlice,
        to socket: Socket
    ) async throws {
        try await socket.write(FrameCodec.framed(kind, ByteRope(body)))
    }

    private static func read(
        _ kind: FrameHeader.Kind,
        _ reader: FrameReader,
        from socket: Socket
    ) async throws -> ByteSlice {
        guard let frame = try await reader.frame(from: socket) else { throw GreetingError.ended }
        guard frame.kind == kind, frame.body.count <= maxFrameBytes else {
            throw GreetingError.malformed
        }
        return frame.body
    }
}
