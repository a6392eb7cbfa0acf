import Bytes
import Platform
import Raft
import RaftRuntime

/// The exchange of a `PeerVerifier`'s stamps, between the ``SecretExchange`` and the
/// ``HelloResponse``.
///
/// A caller with a verifier offers version 2 of the protocol. A called node with a verifier then
/// sends its stamp, and the caller responds with its own. Both verify, so a node that is refused
/// learns why.
struct StampExchange {
    private static let version: UInt8 = 2

    let verifier: (any PeerVerifier)?
    let socket: Socket
    let reader: FrameReader

    /// The versions of the protocol that this node speaks.
    var versions: ClosedRange<UInt8> {
        verifier == nil ? ProtocolVersion.spoken : ProtocolVersion.spoken.lowerBound...Self.version
    }

    /// Returns the called node's response; `earlier` is this node's stamp from before its hello.
    func runAsCaller(of peer: ReplicaID, after earlier: ByteSlice?) async throws -> HelloResponse {
        var stamp: ByteSlice?
        if let verifier, try await reader.nextMagic(from: socket) == Envelope.stamp {
            stamp = try await reader.greeting(Envelope.stamp, from: socket)
            try await send(verifier.stamp(for: peer))
        }
        let response = try HelloResponse.read(
            try await reader.greeting(Envelope.response, from: socket)
        )
        if stamp != nil || response.refusal == nil {
            try verifier?.verify(peer, stamp: stamp, after: earlier)
        }
        return response
    }

    /// Returns why the caller is refused, if it is.
    func runAsCalled(by hello: Hello) async throws -> (HandshakeRefusal.Reason, PeerRefusal)? {
        guard let verifier else { return nil }
        let own = verifier.stamp(for: hello.caller.node)
        var stamp: ByteSlice?
        if hello.versions.contains(Self.version) {
            try await send(own)
            stamp = try await reader.greeting(Envelope.stamp, from: socket)
        }
        do {
            try verifier.verify(hello.caller.node, stamp: stamp, after: own)
            return nil
        } catch {
            return (stamp == nil ? .unsupportedVersion : .wrongDirectory, error)
        }
    }

    private func send(_ stamp: ByteSlice) async throws {
        try await socket.write(ByteRope(Envelope.seal(Envelope.stamp, stamp)))
    }
}
