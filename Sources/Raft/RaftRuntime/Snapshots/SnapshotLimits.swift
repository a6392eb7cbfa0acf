import Platform
import Raft
import Synchronization

/// Limits a node's concurrent snapshot transfers and its sending rate; shared by its loops.
///
/// The rate applies to the net progress of snapshots. The bytes by which their logs grow meanwhile
/// are sent in addition, or a follower could never catch up with a produce rate above the limit.
package final class SnapshotLimits: Sendable {
    private struct State {
        var sent = 0
        var received = 0
        /// When each peer was last refused a slot; a waiting transfer asks on every tick.
        var refusedAt: [ReplicaID: Int64] = [:]
        /// Until then, a peer gets only slots for which no other peer waits.
        var stalledUntil: [ReplicaID: Int64] = [:]
        /// The total bytes ever reserved, and how many of them may have been sent by `updatedAt`.
        var reserved = 0.0
        var allowed = 0.0
        var updatedAt: Int64 = 0
        var grewAt: Int64 = 0

        func isStalled(_ peer: ReplicaID, now: Int64) -> Bool { now < stalledUntil[peer] ?? .min }

        /// Whether a peer other than this one, and not stalled, was refused a slot after `time`.
        func isAwaited(besides peer: ReplicaID, since time: Int64, now: Int64) -> Bool {
            refusedAt.contains { $0.key != peer && $0.value > time && !isStalled($0.key, now: now) }
        }

        /// Adds the allowance for elapsed time, up to the reserved bytes; unused growth credit
        /// expires.
        mutating func advance(to now: Int64, rate: Int) {
            let earned = Double(max(0, now - updatedAt)) * Double(rate) / 1e9
            updatedAt = max(updatedAt, now)
            if allowed < reserved || now - grewAt > SnapshotLimits.growthLifetime {
                allowed = min(allowed + earned, reserved)
            }
        }
    }

    /// The cap on growth credit; growth is reported per tick, also while a follower installs.
    private static let maxGrowthAhead = Double(128 << 20)
    private static let growthLifetime = Int64.seconds(1)
    private static let stallLifetime = Int64.seconds(60)

    private let config: RaftConfig
    private let state = Mutex(State())

    package init(_ config: RaftConfig) { self.config = config }

    /// For how long a peer that was refused a slot counts as waiting.
    private var waitLifetime: Int64 {
        .milliseconds(Int64(config.tickMilliseconds * (1 + config.snapshotRetryTicks)))
    }

    func takeSending(to peer: ReplicaID, now: Int64) -> Bool {
        state.withLock { state in
            let standsBack =
                state.isStalled(peer, now: now)
                && state.isAwaited(besides: peer, since: now - waitLifetime, now: now)
            guard state.sent < config.maxSnapshotsSent, !standsBack else {
                state.refusedAt[peer] = now
                return false
            }
            state.refusedAt[peer] = nil
            state.sent += 1
            return true
        }
    }

    /// Notes that a transfer to the peer makes no progress; true if another peer waits for its slot.
    func noteStall(of peer: ReplicaID, now: Int64) -> Bool {
        state.withLock { state in
            state.stalledUntil[peer] = now + Self.stallLifetime
            return state.isAwaited(besides: peer, since: now - waitLifetime, now: now)
        }
    }

    func giveSending() { state.withLock { $0.sent -= 1 } }

    func takeReceiving() -> Bool {
        state.withLock {
            guard $0.received < config.maxSnapshotsReceived else { return false }
            $0.received += 1
            return true
        }
    }

    func giveReceiving() { state.withLock { $0.received -= 1 } }

    /// Queues bytes for sending, and returns their position for ``delay(of:now:)``.
    func reserve(_ bytes: Int, now: Int64) -> Double {
        state.withLock { state in
            state.advance(to: now, rate: config.snapshotBytesPerSecond)
            defer { state.reserved += Double(bytes) }
            return state.reserved
        }
    }

    /// The nanoseconds until the bytes at a position may be sent, unless logs grow meanwhile.
    func delay(of place: Double, now: Int64) -> Int64 {
        let rate = config.snapshotBytesPerSecond
        return state.withLock { state in
            state.advance(to: now, rate: rate)
            return Int64(min(max(0, place - state.allowed) * 1e9 / Double(rate), 1e18))
        }
    }

    /// Adds credit for the growth of logs whose snapshot a follower is waiting for.
    func logsGrew(by bytes: Int, now: Int64) {
        state.withLock { state in
            state.advance(to: now, rate: config.snapshotBytesPerSecond)
            state.allowed = min(state.allowed + Double(bytes), state.reserved + Self.maxGrowthAhead)
            state.grewAt = now
        }
    }
}
