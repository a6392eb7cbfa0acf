import ClusterMetadata
import KafkaProtocol
import Platform
import Synchronization

/// The leader of a partition, as a replica on this node knows it.
package struct KnownLeader: Sendable, Equatable {
    /// `nil` while none is known.
    package let id: NodeID?
    /// The Raft term in which it leads, or the latest known term.
    package let epoch: LeaderEpoch

    package init(id: NodeID?, epoch: LeaderEpoch) {
        self.id = id
        self.epoch = epoch
    }
}

/// The leaders of the partitions that have a replica on this node, for all loops to read.
///
/// The table is keyed by Raft group, since an earlier topic may have had the same name. It serves
/// metadata requests and partition startup; produces and fetches ask the partition's shard.
package final class LeaderTable: Sendable {
    private struct Waiter {
        let groupID: UInt64
        let signal: Signal
        /// Whether the waiter gives up when the disk is full.
        let needsFreeSpace: Bool
    }
    /// A partition that this node has begun to lead.
    package struct Leading: Sendable {
        package let groupID: UInt64
        let epoch: LeaderEpoch
    }
    private struct State {
        /// The epochs of the groups that this node leads and is ready to serve.
        var epochs: [UInt64: LeaderEpoch] = [:]
        var observer: Observer?
        var leaders: [UInt64: KnownLeader] = [:]
        /// The groups whose replica cannot start.
        var abandoned: Set<UInt64> = []
        var waiters: [Waiter] = []
        /// The number of reports that the disk is full.
        var fullDisks = 0
    }
    package let nodeID: NodeID
    private let state = Mutex(State())

    package init(nodeID: NodeID) { self.nodeID = nodeID }

    /// Is notified of every partition that this node begins to lead.
    package final class Observer: Sendable {
        let leads: @Sendable (Leading) -> Void
        package init(_ leads: @escaping @Sendable (Leading) -> Void) { self.leads = leads }
    }

    /// Notifies `observer` of the partitions that this node already leads, and of all later ones.
    package func observe(_ observer: Observer) {
        let led = state.withLock { state in
            state.observer = observer
            return state.epochs.sorted { $0.key < $1.key }
        }
        for (groupID, epoch) in led {
            observer.leads(Leading(groupID: groupID, epoch: epoch))
        }
    }

    /// Records that this node leads and serves in `epoch`, or with `nil` that it has stopped.
    package func set(_ groupID: UInt64, epoch: LeaderEpoch?) {
        let observer = state.withLock { state in
            state.epochs[groupID] = epoch
            if epoch != nil { state.abandoned.remove(groupID) }
            return state.observer
        }
        guard let epoch else { return }
        observer?.leads(Leading(groupID: groupID, epoch: epoch))
        wakeWaiters(for: groupID)
    }

    /// Records the leader that a local replica has learned of, which may be this node before it
    /// serves.
    package func follow(_ groupID: UInt64, _ leader: KnownLeader) {
        let isElsewhere = leader.id != nil && leader.id != nodeID
        state.withLock { state in
            state.leaders[groupID] = leader
            if isElsewhere { state.abandoned.remove(groupID) }
        }
        if isElsewhere { wakeWaiters(for: groupID) }
    }

    /// Ends the waits for a partition that cannot start.
    package func abandon(_ groupID: UInt64) {
        state.withLock { state in
            state.abandoned.insert(groupID)
            state.leaders[groupID] = nil
        }
        wakeWaiters(for: groupID)
    }

    /// Records that the replica on this node is gone.
    package func remove(_ groupID: UInt64) {
        state.withLock { state in
            state.epochs[groupID] = nil
            state.leaders[groupID] = nil
            state.abandoned.remove(groupID)
        }
        wakeWaiters(for: groupID)
    }

    private func wakeWaiters(for groupID: UInt64) {
        let waiters = state.withLock { state in
            guard !state.waiters.isEmpty else { return [Waiter]() }
            let woken = state.waiters.filter { $0.groupID == groupID }
            state.waiters.removeAll { $0.groupID == groupID }
            return woken
        }
        for waiter in waiters { waiter.signal.fire() }
    }

    /// Records that the write-ahead log waits for free space.
    package func diskIsFull() {
        let waiters = state.withLock { state in
            state.fullDisks += 1
            let woken = state.waiters.filter(\.needsFreeSpace)
            state.waiters.removeAll(where: \.needsFreeSpace)
            return woken
        }
        for waiter in waiters { waiter.signal.fire() }
    }

    /// The groups that this node leads and serves, and those whose replica cannot start.
    package var groups: (led: Set<UInt64>, abandoned: Set<UInt64>) {
        let (epochs, abandoned) = state.withLock { ($0.epochs, $0.abandoned) }
        return (Set(epochs.keys), abandoned)
    }

    /// The number of partitions that this node leads.
    package var count: Int { state.withLock { $0.epochs.count } }

    /// The epoch this node leads in.
    package func epoch(of groupID: UInt64) -> LeaderEpoch? { state.withLock { $0.epochs[groupID] } }

    /// The leader, if a replica on this node knows it; this node counts only once it serves.
    package func leader(of groupID: UInt64) -> KnownLeader? {
        state.withLock { state in
            if let epoch = state.epochs[groupID] { return KnownLeader(id: nodeID, epoch: epoch) }
            guard let known = state.leaders[groupID] else { return nil }
            return known.id == nodeID ? KnownLeader(id: nil, epoch: known.epoch) : known
        }
    }

    /// A partition's leader according to the local replica, or else according to the metadata.
    package func leader(
        of partition: MetadataImage.Partition,
        in image: MetadataImage
    ) -> NodeID? {
        if let known = leader(of: partition.groupID)?.id { return known }
        let view = image.registry.clientView(of: partition)
        return view.leader < 0 ? nil : view.leader
    }

    /// Returns once each partition is served here, is led by another node, was abandoned, or is no
    /// longer assigned to this node.
    ///
    /// With `needsFreeSpace` it also returns when the disk is full, since no election can succeed
    /// then.
    package func waitForLeaders(
        of groups: [UInt64],
        in published: PublishedImage,
        needsFreeSpace: Bool = false
    ) async {
        let fullDisks = state.withLock { $0.fullDisks }
        for groupID in groups {
            while let signal = signal(
                for: groupID,
                needsFreeSpace: needsFreeSpace,
                since: fullDisks
            ) {
                // Check after registering the signal, so that a removal that the image does not
                // show yet will fire it.
                guard published.hosts(groupID, on: nodeID) else {
                    forget(signal)
                    break
                }
                await signal.wait()
            }
        }
    }

    /// A signal that fires when the partition's state changes; `nil` if there is nothing to wait
    /// for.
    private func signal(
        for groupID: UInt64,
        needsFreeSpace: Bool,
        since fullDisks: Int
    ) -> Signal? {
        state.withLock { state in
            if needsFreeSpace, state.fullDisks != fullDisks { return nil }
            if state.epochs[groupID] != nil || state.abandoned.contains(groupID) { return nil }
            if let leader = state.leaders[groupID]?.id, leader != nodeID { return nil }
            let signal = Signal()
            state.waiters.append(
                Waiter(groupID: groupID, signal: signal, needsFreeSpace: needsFreeSpace)
            )
            return signal
        }
    }

    private func forget(_ signal: Signal) {
        state.withLock { $0.waiters.removeAll { $0.signal === signal } }
    }
}
