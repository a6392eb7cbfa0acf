import Bytes
import KafkaMessages
import Platform
import RaftRuntime
import Synchronization

/// Gives any thread access to this node's ``PeerTable``, and responds to member requests.
package final class ClusterPeers: MemberService {
    private let state: Mutex<PeerTable>
    private let clock: any Clock
    private let discovery = Mutex<WeakDiscovery>(WeakDiscovery())

    private struct WeakDiscovery { weak var value: MemberDiscovery? }

    init(_ table: PeerTable, clock: any Clock) {
        state = Mutex(table)
        self.clock = clock
    }

    var table: PeerTable { state.withLock { $0 } }

    /// Notifies `follower` of each later change.
    func attach(_ follower: MemberDiscovery) { discovery.withLock { $0.value = follower } }

    func update<Result: Sendable>(_ change: (inout PeerTable) -> Result) -> Result {
        let (result, hasChanged) = state.withLock { table in
            let before = (table.list, table.addresses, table.unasked)
            let result = change(&table)
            return (result, before != (table.list, table.addresses, table.unasked))
        }
        if hasChanged, let follower = discovery.withLock({ $0.value }) {
            follower.loop.execute { follower.onLoop { $0.tableChanged() } }
        }
        return result
    }

    package func exchange(_ request: ByteSlice, isHost: (String) -> Bool) -> ByteSlice? {
        guard let request = try? MemberRequest(decoding: request) else { return nil }
        let now = clock.monotonic
        return update { $0.respond(to: request, now: now, isHost: isHost) }.encoded()
    }

    package func isRemoved(directory: String) -> Bool {
        guard let id = KafkaUUID(directory) else { return false }
        return state.withLock { $0.list.hasRemoved(id) }
    }
}
