package import Bytes
import Platform

/// A secret that the nodes of a cluster share, and the cryptography that proves knowledge of it.
package protocol PeerSecret: Sendable {
    /// Whether a peer without a secret is refused. A peer with another secret always is.
    var isRequired: Bool { get }

    /// Unpredictable bytes.
    func makeNonce(count: Int) -> ByteSlice

    /// A message authentication code of `message`: not empty, and at most 1,024 bytes.
    func proof(of message: ByteSlice) -> ByteSlice

    /// Whether a holder of the secret made `proof` for `message`; compares in constant time.
    func accepts(_ proof: ByteSlice, of message: ByteSlice) -> Bool
}

/// Why two nodes could not prove to each other that they share a secret.
enum SecretError: Error, Equatable, CustomStringConvertible {
    case peerHasNone
    case peerRequiresOne
    case mismatch

    var description: String {
        switch self {
        case .peerHasNone:
            "the peer has no secret, and this node requires one; give it raft.secret.file, or set "
                + "raft.secret.required=false here until every node has it"
        case .peerRequiresOne:
            "the peer requires a secret, and this node has none; set raft.secret.file"
        case .mismatch:
            "the two nodes share no secret; their raft.secret.file must have a line in common"
        }
    }
}

/// The mutual challenge-response between a ``Hello`` and its ``HelloResponse``.
///
/// | step | from | content of the envelope |
/// |---|---|---|
/// | 1 | caller | the hello, with a nonce |
/// | 2 | called node | its own nonce |
/// | 3 | caller | its proof |
/// | 4 | called node | its proof, or nothing if it refuses the caller's |
///
/// A proof covers the prover's role, the called node's nonce, and the hello up to its nonce, which
/// names the cluster and both nodes. So it is valid for only one direction of one connection. The
/// caller proves first, so connecting to a node yields nothing from which to guess the secret.
///
/// A node without a secret, such as any of release 0.1.0, ignores the hello's nonce and responds at
/// once.
struct SecretExchange {
    static let nonceBytes = 32

    private enum Role: UInt8 { case caller = 1, called }

    let secret: (any PeerSecret)?
    let hello: Hello
    let socket: Socket
    let reader: FrameReader

    /// Runs the caller's side after the hello was sent; on success, the hello's response is next.
    func runAsCaller() async throws {
        guard try await reader.nextMagic(from: socket) == Envelope.secret else {
            if secret?.isRequired == true { throw SecretError.peerHasNone }
            return
        }
        guard let secret else { throw SecretError.peerRequiresOne }
        let nonce = try await receive()
        guard nonce.count == Self.nonceBytes else { throw GreetingError.malformed }
        try await send(secret.proof(of: message(.caller, nonce)))
        guard secret.accepts(try await receive(), of: message(.called, nonce)) else {
            throw SecretError.mismatch
        }
    }

    /// Runs the called node's side after the hello was read; on success, the caller may be
    /// admitted.
    func runAsCalled() async throws {
        guard let secret, secret.isRequired || !hello.nonce.isEmpty else { return }
        let nonce = secret.makeNonce(count: Self.nonceBytes)
        // A caller without a secret gets the nonce too, and so learns why it is refused.
        try await send(nonce)
        guard !hello.nonce.isEmpty else { throw SecretError.peerHasNone }
        guard secret.accepts(try await receive(), of: message(.caller, nonce)) else {
            try? await send(ByteSlice())
            throw SecretError.mismatch
        }
        try await send(secret.proof(of: message(.called, nonce)))
    }

    private func message(_ role: Role, _ nonce: ByteSlice) -> ByteSlice {
        var writer = ByteWriter()
        writer.write(Envelope.secret)
        writer.write(role.rawValue)
        writer.write(nonce)
        writer.write(hello.bytes)
        return writer.finishContiguous()
    }

    private func send(_ content: ByteSlice) async throws {
        try await socket.write(ByteRope(Envelope.seal(Envelope.secret, content)))
    }

    private func receive() async throws -> ByteSlice {
        try await reader.greeting(Envelope.secret, from: socket)
    }
}
