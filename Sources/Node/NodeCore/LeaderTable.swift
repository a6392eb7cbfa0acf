import ClusterMetadata
import Synchronization

/// Who leads a partition, as a replica on this node knows it.
package struct KnownLeader: Sendable, Equatable {
    /// `nil` while none is known.
    package let id: Int32?
    /// The Raft term it leads in, or the latest there was.
    package let epoch: Int32

    package init(id: Int32?, epoch: Int32) {
        self.id = id
        self.epoch = epoch
    }
}

/// The leaders of the partitions that have a replica on this node, for all loops to read.
///
/// By group, as another topic of the name may have gone before. Asked for metadata and when a
/// partition starts; producing and fetching ask the shard that has the partition.
package final class LeaderTable: Sendable {
    private struct Waiter {
        let groupID: UInt64
        let signal: Signal
        /// It gives up when the disk is full.
        let needsFreeSpace: Bool
    }
    /// A partition that this node has begun to lead.
    package struct Leading: Sendable {
        package let groupID: UInt64
        let epoch: Int32
    }
    private struct State {
        /// The epochs this node leads in, and is ready to serve.
        var epochs: [UInt64: Int32] = [:]
        var observer: Observer?
        var leaders: [UInt64: KnownLeader] = [:]
        /// Those that cannot come up.
        var abandoned: Set<UInt64> = []
        var waiters: [Waiter] = []
        /// How often it was said that the disk is full.
        var fullDisks = 0
    }
    package let nodeID: Int32
    private let state = Mutex(State())

    package init(nodeID: Int32) { self.nodeID = nodeID }

    /// Who is told of every partition that this node begins to lead.
    package final class Observer: Sendable {
        let leads: @Sendable (Leading) -> Void
        package init(_ leads: @escaping @Sendable (Leading) -> Void) { self.leads = leads }
    }

    /// Tells `observer` of what is led already, and from now on of what comes.
    package func observe(_ observer: Observer) {
        let led = state.withLock { state in
            state.observer = observer
            return state.epochs.sorted { $0.key < $1.key }
        }
        for (groupID, epoch) in led {
            observer.leads(Leading(groupID: groupID, epoch: epoch))
        }
    }

    /// This node leads and serves, or does not any more.
    package func set(_ groupID: UInt64, epoch: Int32?) {
        let observer = state.withLock { state in
            state.epochs[groupID] = epoch
            if epoch != nil { state.abandoned.remove(groupID) }
            return state.observer
        }
        guard let epoch else { return }
        observer?.leads(Leading(groupID: groupID, epoch: epoch))
        wakeWaiters(for: groupID)
    }

    /// A replica here has learned who leads; this node too may be meant, before it serves.
    package func follow(_ groupID: UInt64, _ leader: KnownLeader) {
        let isElsewhere = leader.id != nil && leader.id != nodeID
        state.withLock { state in
            state.leaders[groupID] = leader
            if isElsewhere { state.abandoned.remove(groupID) }
        }
        if isElsewhere { wakeWaiters(for: groupID) }
    }

    /// Nobody waits any longer for a partition that cannot come up.
    package func abandon(_ groupID: UInt64) {
        state.withLock { state in
            state.abandoned.insert(groupID)
            state.leaders[groupID] = nil
        }
        wakeWaiters(for: groupID)
    }

    /// The replica on this node is gone.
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

    /// The write-ahead log waits for room.
    package func diskIsFull() {
        let waiters = state.withLock { state in
            state.fullDisks += 1
            let woken = state.waiters.filter(\.needsFreeSpace)
            state.waiters.removeAll(where: \.needsFreeSpace)
            return woken
        }
        for waiter in waiters { waiter.signal.fire() }
    }

    /// The groups that this node leads and serves, and those whose replica cannot come up.
    package var groups: (led: Set<UInt64>, abandoned: Set<UInt64>) {
        let (epochs, abandoned) = state.withLock { ($0.epochs, $0.abandoned) }
        return (Set(epochs.keys), abandoned)
    }

    /// How many partitions lead here.
    package var count: Int { state.withLock { $0.epochs.count } }

    /// The epoch this node leads in.
    package func epoch(of groupID: UInt64) -> Int32? { state.withLock { $0.epochs[groupID] } }

    /// Who leads, if a replica on this node knows; this node only once it serves.
    package func leader(of groupID: UInt64) -> KnownLeader? {
        state.withLock { state in
            if let epoch = state.epochs[groupID] { return KnownLeader(id: nodeID, epoch: epoch) }
            guard let known = state.leaders[groupID] else { return nil }
            return known.id == nodeID ? KnownLeader(id: nil, epoch: known.epoch) : known
        }
    }

    /// Who leads a partition, whether or not it has a replica on this node: as that knows it, or
    /// else as the metadata has it.
    package func leader(
        of partition: MetadataImage.Partition,
        in image: MetadataImage
    ) -> Int32? {
        if let known = leader(of: partition.groupID)?.id { return known }
        let view = image.clientView(of: partition)
        return view.leader < 0 ? nil : view.leader
    }

    /// Returns once each of the partitions has a leader that serves here or is another node, was
    /// abandoned, or is not to be on this node any more.
    ///
    /// Who `needsFreeSpace` does not wait for a disk that is full: nobody is elected on it.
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
                // After the signal is there: a removal that the image does not show yet will fire it.
                guard published.hosts(groupID, on: nodeID) else {
                    forget(signal)
                    break
                }
                await signal.wait()
            }
        }
    }

    /// Fires when something about the partition has changed; `nil` when there is nothing to wait for.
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
