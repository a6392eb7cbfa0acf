import Platform
import Synchronization

/// How many snapshots a node sends and receives at the same time, and how fast it sends them.
///
/// The rate is that at which snapshots gain on their logs: what the logs grow by meanwhile is sent
/// on top, or a follower could never catch up with produces above the rate. Shared by the loops of a
/// node.
package final class SnapshotLimits: Sendable {
    private struct State {
        var sent = 0
        var received = 0
        /// Bytes that were ever reserved, and how many of them may have been sent by `updatedAt`.
        var reserved = 0.0
        var allowed = 0.0
        var updatedAt: Int64 = 0
        var grewAt: Int64 = 0

        /// Time allows nothing ahead, and growth only for a moment.
        mutating func advance(to now: Int64, rate: Int) {
            let earned = Double(max(0, now - updatedAt)) * Double(rate) / 1e9
            updatedAt = max(updatedAt, now)
            if allowed < reserved || now - grewAt > SnapshotLimits.growthLifetime {
                allowed = min(allowed + earned, reserved)
            }
        }
    }

    /// Growth is reported once a tick, and also while a follower installs what it got.
    private static let maxGrowthAhead = Double(128 << 20)
    private static let growthLifetime = Int64.seconds(1)

    private let config: RaftConfig
    private let state = Mutex(State())

    package init(_ config: RaftConfig) { self.config = config }

    func takeSending() -> Bool {
        state.withLock {
            guard $0.sent < config.maxSnapshotsSent else { return false }
            $0.sent += 1
            return true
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

    /// Puts bytes in line; returns their place, for ``delay(of:now:)``.
    func reserve(_ bytes: Int, now: Int64) -> Double {
        state.withLock { state in
            state.advance(to: now, rate: config.snapshotBytesPerSecond)
            defer { state.reserved += Double(bytes) }
            return state.reserved
        }
    }

    /// Nanoseconds until the bytes at a place may be sent, unless logs grow meanwhile.
    func delay(of place: Double, now: Int64) -> Int64 {
        let rate = config.snapshotBytesPerSecond
        return state.withLock { state in
            state.advance(to: now, rate: rate)
            return Int64(min(max(0, place - state.allowed) * 1e9 / Double(rate), 1e18))
        }
    }

    /// Logs of which a follower awaits a snapshot have grown.
    func logsGrew(by bytes: Int, now: Int64) {
        state.withLock { state in
            state.advance(to: now, rate: config.snapshotBytesPerSecond)
            state.allowed = min(state.allowed + Double(bytes), state.reserved + Self.maxGrowthAhead)
            state.grewAt = now
        }
    }
}
