import KafkaClient
import KafkaWire
import NodeCore
import Platform
import Synchronization

/// Connects to the sources of links; called on any loop.
package protocol MirrorSources: AnyObject, Sendable {
    /// Returns a new client for the link's source, whose connections check the source's cluster ID.
    ///
    /// It is called again after a failure, so that changed credentials take effect.
    func client(for link: KafkaUUID, on loop: EventLoop) async throws(ClientError) -> ClusterClient

    /// This node's share of the link's rate; `nil` for no limit.
    func bytesPerSecond(of link: KafkaUUID) -> Int?
}

/// The state that the mirrors of a node share.
final class MirrorEnvironment: Sendable {
    private struct Debt {
        var bytes: Double
        var time: MonotonicTime
    }

    let sources: any MirrorSources
    let gate: any ProduceAdmitting
    let log = Logger("mirror")
    /// See ``NodeMirrors/changeCount()``.
    let changes = Atomic(0)
    /// Per link, the fetched bytes that its rate limit has not yet paid off.
    private let debts = Mutex<[KafkaUUID: Debt]>([:])

    init(sources: any MirrorSources, gate: any ProduceAdmitting) {
        self.sources = sources
        self.gate = gate
    }

    /// Counts fetched bytes against a link's rate; returns the nanoseconds until more may be fetched.
    @discardableResult
    func spend(_ bytes: Int, of link: KafkaUUID, rate: Int, at now: MonotonicTime) -> Nanoseconds {
        let perNanosecond = Double(max(1, rate)) / 1e9
        return debts.withLock { debts in
            let old = debts[link] ?? Debt(bytes: 0, time: now)
            let paid = Double(max(0, now - old.time).rawValue) * perNanosecond
            let left = max(0, old.bytes - paid) + Double(bytes)
            debts[link] = left > 0 ? Debt(bytes: left, time: max(now, old.time)) : nil
            return Nanoseconds(Int64(min(left / perNanosecond, 1e18)))
        }
    }
}
