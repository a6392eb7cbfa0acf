/// Quiescence, in which an idle group counts no ticks and sends no heartbeats.
///
/// The leader quiesces when it has no work left, and its followers quiesce with it. From then on,
/// only the caller knows whether the leader's node is alive. If that node fails, the caller wakes
/// the followers, and their election timeouts run.
extension RaftNode {
    /// Quiesces the group if the leader has no work left for any running follower.
    ///
    /// - Parameter dead: Replicas that are known to be down, which do not prevent quiescence.
    /// - Returns: Whether the node is quiescent. A final heartbeat quiesces the followers.
    @discardableResult
    public mutating func quiesce(ignoring dead: [ReplicaID] = []) -> Bool {
        guard role == .leader, !isQuiescent, canQuiesce(ignoring: dead) else { return isQuiescent }
        broadcastHeartbeats(quiesce: true, except: dead)
        isQuiescent = true
        return true
    }

    private func canQuiesce(ignoring dead: [ReplicaID]) -> Bool {
        let last = log.lastIndex
        guard log.commit == last, log.applied == last, log.stable == last, transferee == nil,
            reads.count == 0, pendingChangeIndex <= last, !membership.isJoint
        else { return false }
        return progress.replicas.allSatisfy { peer in
            peer.id == id || dead.contains(peer.id)
                || (peer.match == last && peer.state == .replicate)
        }
    }

    /// Ends quiescence; any proposal, read or message also does this automatically.
    public mutating func wake() {
        guard isQuiescent else { return }
        isQuiescent = false
        guard role == .leader else { return }
        // The lack of messages during quiescence is no reason to step down.
        electionElapsed = 0
        heartbeatElapsed = 0
        for slot in progress.replicas.indices { progress[slot].isRecentlyActive = true }
        reads.breakLease()
        broadcastHeartbeats()
    }
}
