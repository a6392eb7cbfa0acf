import Bytes
import Platform
package import Raft
import Synchronization

/// Connects the transport of a node to the ``RaftReplicaManager``s of its loops.
///
/// An incoming frame is split by the loop that owns each group. That costs at most one hop per loop
/// and frame, and none for the loop on which the frame arrives. Node heartbeats are sent and
/// tracked on one loop, the home loop, which notifies the other loops only of changes.
package final class RaftDispatcher: RaftTransportDelegate {
    /// The index, among the managers, of the one that owns a group.
    package typealias Placement = @Sendable (_ group: UInt64) -> Int

    private let managers: [RaftReplicaManager]
    private let placement: Placement
    private let transport: any RaftTransport
    private let calls: PeerCalls?
    private let config: RaftConfig
    private let home: HomeState
    private let livePeers = Mutex<[ReplicaID: UInt64]>([:])
    private let restarted = Mutex<Set<ReplicaID>>([])
    /// The incarnation is `nil` once the transport has reported a failure.
    private let lastHeartbeats = Mutex<[ReplicaID: (incarnation: UInt64?, time: Int64)]>([:])

    /// - Parameters:
    ///   - managers: One per loop, all with the same settings.
    ///   - transport: Sends node heartbeats; the managers send their own frames.
    ///   - calls: Receives calls and responses; if it is `nil`, calls are refused.
    ///   - incarnation: The start time of this process, in wall-clock nanoseconds.
    ///   - placement: Called on any loop.
    package init(
        managers: [RaftReplicaManager],
        transport: any RaftTransport,
        calls: PeerCalls? = nil,
        incarnation: UInt64,
        placement: @escaping Placement
    ) {
        precondition(!managers.isEmpty, "a dispatcher without managers")
        self.managers = managers
        self.placement = placement
        self.transport = transport
        self.calls = calls
        config = managers[0].config
        home = HomeState(
            NodeLiveness(incarnation: incarnation, timeout: config.electionTicks)
        )
    }

    private var homeLoop: EventLoop { managers[0].loop }

    // MARK: Node heartbeats

    /// Sets the nodes with which heartbeats are exchanged; call it, on any loop, for each change.
    package func follow(_ peers: [ReplicaID]) {
        let own = managers[0].replicaID
        let others = peers.filter { $0 != own }.sorted()
        onHome { [self] in
            home.liveness.follow(others)
            if !home.isSendingHeartbeats {
                home.isSendingHeartbeats = true
                tick()
            }
        }
    }

    /// Stops sending heartbeats, so that the other nodes consider this one dead.
    package func stopHeartbeats() {
        onHome { [self] in
            home.hasStoppedHeartbeats = true
            home.timer?.cancel()
        }
    }

    /// Handles a failure of the WAL that all loops share.
    ///
    /// This node stops taking part in every group that has other replicas, and signals that by
    /// stopping its heartbeats.
    package func logIsPoisoned(_ error: any Error) {
        stopHeartbeats()
        for manager in managers { on(manager.loop) { manager.logIsPoisoned(error) } }
    }

    private func tick() {
        guard !home.hasStoppedHeartbeats else { return }
        for (peer, heartbeat) in home.liveness.tick() {
            transport.send(.heartbeat(heartbeat), to: peer)
        }
        publish(home.liveness.change())
        let interval = Int64.milliseconds(Int64(config.tickMilliseconds))
        home.timer = homeLoop.schedule(after: interval) { [weak self] in self?.tick() }
    }

    /// The incarnation of each node whose heartbeats arrive; readable on any loop.
    package var liveIncarnations: [ReplicaID: UInt64] { livePeers.withLock { $0 } }

    /// Returns whether a node's heartbeats arrive; callable on any loop.
    package func isLive(_ peer: ReplicaID) -> Bool { livePeers.withLock { $0[peer] != nil } }

    /// Returns the incarnation in a node's last heartbeat; callable on any loop.
    ///
    /// The result is nil if that heartbeat is older than `nanoseconds`, or if the transport has
    /// reported a failure since.
    package func incarnation(of peer: ReplicaID, contactWithin nanoseconds: Int64) -> UInt64? {
        guard let last = lastHeartbeats.withLock({ $0[peer] }) else { return nil }
        let age = homeLoop.clock.monotonicNanoseconds - last.time
        return age <= nanoseconds ? last.incarnation : nil
    }

    /// Returns the age of a node's last heartbeat, even if it has failed since; callable on any loop.
    package func silence(of peer: ReplicaID) -> Int64? {
        lastHeartbeats.withLock { $0[peer]?.time }.map { homeLoop.clock.monotonicNanoseconds - $0 }
    }

    /// Returns whether the peer has restarted since this node started; callable on any loop.
    package func hasRestarted(_ peer: ReplicaID) -> Bool {
        restarted.withLock { $0.contains(peer) }
    }

    private func publish(_ change: NodeLiveness.Change?) {
        guard let change else { return }
        if !change.restarted.isEmpty {
            let peers = home.liveness.restartedPeers
            restarted.withLock { $0 = peers }
        }
        let incarnations = home.liveness.liveIncarnations
        livePeers.withLock { $0 = incarnations }
        for peer in change.restarted { calls?.peerIsUnreachable(peer) }
        for manager in managers {
            on(manager.loop) {
                manager.peersChanged(
                    change.view,
                    returned: change.returned,
                    restarted: change.restarted
                )
            }
        }
    }

    // MARK: Frames

    package func received(_ frame: PeerFrame, from peer: ReplicaID) {
        switch frame {
        case .messages(let messages): received(messages, from: peer)
        case .beat(let heartbeat):
            let now = homeLoop.clock.monotonicNanoseconds
            lastHeartbeats.withLock { $0[peer] = (heartbeat.incarnation, now) }
            onHome { [self] in
                if !home.hasStoppedHeartbeats {
                    publish(home.liveness.received(heartbeat, from: peer))
                }
            }
        case .snapshotChunk(let chunk):
            let manager = manager(of: chunk.group)
            on(manager.loop) { manager.receive(chunk, from: peer) }
        case .snapshotAnswer(let response):
            let manager = manager(of: response.group)
            on(manager.loop) { manager.receive(response, from: peer) }
        case .call(let call): received(call, from: peer)
        case .answer(let response): calls?.received(response, from: peer)
        }
    }

    private func received(_ messages: [GroupMessage], from peer: ReplicaID) {
        guard let first = messages.first else { return }
        let position = placement(first.group)
        if managers.count == 1 || messages.allSatisfy({ placement($0.group) == position }) {
            let manager = managers[position]
            on(manager.loop) { manager.receive(messages, from: peer) }
            return
        }
        var parts = [[GroupMessage]](repeating: [], count: managers.count)
        for message in messages { parts[placement(message.group)].append(message) }
        for (manager, part) in zip(managers, parts) where !part.isEmpty {
            on(manager.loop) { manager.receive(part, from: peer) }
        }
    }

    private func received(_ call: PeerCall, from peer: ReplicaID) {
        if let calls { return calls.received(call, from: peer) }
        let refusal = PeerResponse(id: call.id, isRefused: true, payload: ByteSlice())
        transport.send(.response(refusal), to: peer)
    }

    package func peerIsUnreachable(_ peer: ReplicaID) {
        lastHeartbeats.withLock { $0[peer]?.incarnation = nil }
        onHome { [self] in home.liveness.isUnreachable(peer) }
        calls?.peerIsUnreachable(peer)
        for manager in managers { on(manager.loop) { manager.peerIsUnreachable(peer) } }
    }

    // MARK: Loops

    private func manager(of group: UInt64) -> RaftReplicaManager { managers[placement(group)] }

    private func onHome(_ body: @escaping @Sendable () -> Void) { on(homeLoop, body) }

    private func on(_ loop: EventLoop, _ body: @escaping @Sendable () -> Void) {
        if loop.isCurrent { body() } else { loop.execute(body) }
    }
}

/// The dispatcher's state on its home loop.
private final class HomeState: @unchecked Sendable {
    // Unchecked: confined to the home loop.
    var liveness: NodeLiveness
    var isSendingHeartbeats = false
    var hasStoppedHeartbeats = false
    var timer: LoopTimer?

    init(_ liveness: NodeLiveness) { self.liveness = liveness }
}
