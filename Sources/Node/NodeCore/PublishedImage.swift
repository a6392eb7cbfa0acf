import ClusterMetadata
import KafkaProtocol
import Platform
import Synchronization

/// The committed metadata, for all loops to read.
package final class PublishedImage: Sendable {
    private struct Waiter {
        let holds: @Sendable (MetadataImage) -> Bool
        let signal: Signal
    }
    private struct State {
        var image = MetadataImage()
        var waiters: [Waiter] = []
    }
    private let state = Mutex(State())
    private let quotasExist = Atomic(false)
    private let clientsAreRestricted = Atomic(false)
    private let publications = Atomic<UInt64>(0)

    package init() {}

    package var current: MetadataImage { state.withLock { $0.image } }

    /// Changes with every published image, and takes no lock.
    ///
    /// Read it before the image: what is derived from that image is then valid for as long as the
    /// version stays the same.
    package var version: UInt64 { publications.load(ordering: .acquiring) }

    /// Whether the cluster has any quota; it is read for every request, so it takes no lock.
    package var hasQuotas: Bool { quotasExist.load(ordering: .relaxed) }

    /// Whether the cluster's policy restricts clients; it also takes no lock.
    package var restrictsClients: Bool { clientsAreRestricted.load(ordering: .relaxed) }

    /// Reads the image in place, under a lock, so `body` must be short.
    package func read<T: Sendable>(_ body: (borrowing MetadataImage) -> T) -> T {
        state.withLock { body($0.image) }
    }

    /// Whether the partition is assigned a replica on a node.
    func hosts(_ groupID: UInt64, on node: NodeID) -> Bool {
        read { $0.partition(ofGroup: groupID)?.assignment.isHosted(on: node) ?? false }
    }

    package func publish(_ new: MetadataImage) {
        let due = state.withLock { state -> [Waiter] in
            state.image = new
            clientsAreRestricted.store(new.policies.cluster.restrictsClients, ordering: .relaxed)
            publications.add(1, ordering: .releasing)
            quotasExist.store(!new.quotas.isEmpty, ordering: .relaxed)
            guard !state.waiters.isEmpty else { return [] }
            let due = state.waiters.filter { $0.holds(new) }
            if !due.isEmpty { state.waiters.removeAll { $0.holds(new) } }
            return due
        }
        for waiter in due { waiter.signal.fire() }
    }

    /// Returns once a published image satisfies `holds`, or the time is up.
    package func wait(
        on loop: EventLoop,
        nanoseconds: Nanoseconds,
        until holds: @escaping @Sendable (MetadataImage) -> Bool
    ) async {
        let signal = Signal()
        let isOver = state.withLock { state in
            if holds(state.image) { return true }
            state.waiters.append(Waiter(holds: holds, signal: signal))
            return false
        }
        guard !isOver else { return }
        let timer = loop.schedule(in: nanoseconds) { signal.fire() }
        await signal.wait()
        timer.cancel()
        state.withLock { $0.waiters.removeAll { $0.signal === signal } }
    }
}
