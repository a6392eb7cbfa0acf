package import Platform
package import Raft
package import RaftRuntime

/// The node's identity, and the limits and options of its transport.
package struct FramedTransportConfiguration: Sendable {
    package var identity: NodeIdentity
    package var listenAddress: SocketAddress
    /// The maximum size of a sent or received frame, including its header.
    ///
    /// A frame of messages ends after one mebibyte, so this effectively limits a single message.
    package var maxFrameBytes = 66 << 20
    /// The maximum bytes queued per peer and stream; frames that do not fit are dropped.
    package var maxQueuedBytes = 64 << 20
    package var maxQueuedFrames = 16_384
    package var connectNanoseconds = Int64.seconds(2)
    /// The timeout from connecting to the end of the handshake.
    package var handshakeNanoseconds = Int64.seconds(5)
    /// The keep-alive interval, which is also the minimum interval between receipts.
    package var keepAliveNanoseconds = Int64.seconds(1)
    /// The time without progress after which a connection is closed.
    package var stallNanoseconds = Int64.seconds(5)
    /// The backoff after the first failed attempt, which doubles with each further failure.
    package var minBackoffNanoseconds = Int64.milliseconds(20)
    package var maxBackoffNanoseconds = Int64.seconds(1)
    /// The maximum number of accepted connections in their handshake; one more closes the oldest.
    package var maxUnfinishedHandshakes = 256
    /// A layer such as TLS between sockets and frames; without one, frames are sent in plaintext.
    package var stage: (any StreamStage)?
    /// The secret that peers must prove in the handshake, inside the stage if there is one.
    package var secret: (any PeerSecret)?
    /// Serves ``MemberCall``s; if it is `nil`, such calls are refused.
    package var members: (any MemberService)?
    /// Checks each peer's data directory; without it any is admitted.
    package var verifier: (any PeerVerifier)?
    /// Counts the frames that a socket has accepted, with their headers.
    package var sentBytes = PeerByteCounters()

    package init(identity: NodeIdentity, listenAddress: SocketAddress) {
        self.identity = identity
        self.listenAddress = listenAddress
    }
}

/// A layer, such as TLS, that wraps a socket in another socket.
///
/// It is called on the socket's loop, within the handshake timeout. With a stage, connections that
/// do not begin with a TLS record are refused.
package protocol StreamStage: Sendable {
    func dialed(_ socket: Socket, to peer: ReplicaID) async throws -> Socket
    func accepted(_ socket: Socket) async throws -> Socket
    /// Throws unless the other side of an accepted socket is entitled to the id `peer` that it
    /// claims.
    func check(_ socket: Socket, isOf peer: ReplicaID) throws
}
