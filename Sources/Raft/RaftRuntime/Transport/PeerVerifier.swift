package import Bytes
package import Raft

/// Decides on each new connection whether two nodes' data directories belong together.
///
/// A transport carries the stamps, of at most 1,024 bytes, without reading them. Called on any thread.
package protocol PeerVerifier: Sendable {
    func stamp(for peer: ReplicaID) -> ByteSlice

    /// The stamp is `nil` if the peer runs a release that sends none.
    ///
    /// `earlier` is a stamp that this node made before the peer made its own, if the transport has one.
    func verify(_ peer: ReplicaID, stamp: ByteSlice?, after earlier: ByteSlice?) throws(PeerRefusal)
}

/// Why a ``PeerVerifier`` refuses a connection, with the remedy.
package struct PeerRefusal: Error, CustomStringConvertible {
    package let description: String
    /// The stamp may only have been delayed, so a new connection may be admitted at once.
    package let isRetriable: Bool

    package init(_ description: String, isRetriable: Bool = false) {
        self.description = description
        self.isRetriable = isRetriable
    }
}
