public import Raft

/// A factory for the transport over which a host reaches the other nodes of its cluster.
public protocol RaftNetwork: Sendable {
    /// Creates a transport that is not started yet; each host calls this once.
    func makeTransport(for seat: HostSeat) throws(RaftHostError) -> any HostTransport
}

/// A transport that a host starts and stops.
public protocol HostTransport: RaftTransport {
    /// Starts receiving frames, and sending frames to the configured peers.
    ///
    /// - Parameter delegate: The receiver of frames, which is retained until ``stop()``.
    /// - Returns: The address at which other nodes reach this one.
    /// - Throws: ``RaftHostError/network(_:)`` if the transport cannot listen.
    func start(delegate: any RaftTransportDelegate) async throws(RaftHostError) -> String

    /// Sets the other nodes and their addresses, and forgets the nodes that are not listed.
    func setPeers(_ addresses: [ReplicaID: String]) throws(RaftHostError)

    /// Stops the transport; the delegate is not called after this returns.
    func stop() async
}

/// The identity and threads of the host for which a transport is created.
public struct HostSeat: Sendable {
    public let cluster: String
    public let node: ReplicaID
    /// The time at which the host was opened, in wall-clock nanoseconds.
    public let incarnation: UInt64
    public let threads: RaftThreads
}
