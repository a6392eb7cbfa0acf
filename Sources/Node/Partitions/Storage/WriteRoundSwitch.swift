import NodeCore
import Platform
import Synchronization
import WriteAheadLog

/// Decides when a node's partitions write directly in rounds that share one sync; used from all loops.
///
/// Rounds trade latency for rate, so they begin only once writes queue in front of the WAL. They end
/// when they carry less than the WAL could: the load has fallen, or it has too many partitions for
/// this disk (docs/decisions/0125-rounds-write-once-when-the-disk-is-the-limit.md). All loops switch
/// together, because the first ones would shorten the queue that the others go by.
package final class WriteRoundSwitch: Sendable {
    private struct Rounds {
        /// The highest rate that the WAL or the rounds have reached.
        var peakBytesPerSecond: Int
        var period: (began: Int64, bytes: Int)
        var hasOutrunWAL = false
    }

    private enum Position {
        case off(until: Int64)
        case on(Rounds)
    }

    private struct State {
        var position = Position.off(until: .min)
        /// The pause after the next attempt that is no faster than the WAL.
        var pause = Int64.seconds(1)
        var roundsUnderWay = 0
    }

    private static let period = Int64.milliseconds(500)
    private static let longestPause = Int64.seconds(8)

    private let limits: DirectWriteLimits.Rounds
    private let state = Mutex(State())
    private let isSwitchedOn = Atomic(false)

    package init(_ limits: DirectWriteLimits.Rounds) { self.limits = limits }

    /// False if rounds are off and stay so; it takes no lock.
    func mayBeOn(backlogNanoseconds: Int64) -> Bool {
        isSwitchedOn.load(ordering: .relaxed) || backlogNanoseconds >= limits.backlogNanoseconds
    }

    /// Turns rounds on or off, and returns whether they are on.
    func update(_ backlog: WALBacklog?, now: Int64) -> Bool {
        change { state in
            switch state.position {
            case .off(let until):
                guard let backlog, backlog.nanoseconds >= limits.backlogNanoseconds,
                    backlog.bytes >= limits.backlogBytes, backlog.measuredAt > until,
                    now - backlog.measuredAt < 2 * BacklogMeter.period
                else { return }
                let rounds = Rounds(peakBytesPerSecond: backlog.bytesPerSecond, period: (now, 0))
                state.position = .on(rounds)
            case .on(let rounds): Self.judge(rounds, &state, now: now)
            }
        }
    }

    private static func judge(_ rounds: Rounds, _ state: inout State, now: Int64) {
        let length = now - rounds.period.began
        // On a very slow disk, one round can outlast a period.
        guard length >= period, rounds.period.bytes > 0 || state.roundsUnderWay == 0 else { return }
        let rate = Int(Double(rounds.period.bytes) * 1e9 / Double(length))
        // With its flushes, the WAL carries at most half of the peak.
        if rate > rounds.peakBytesPerSecond * 2 / 5 {
            let peak = max(rounds.peakBytesPerSecond, rate)
            state.position = .on(
                Rounds(peakBytesPerSecond: peak, period: (now, 0), hasOutrunWAL: true)
            )
            state.pause = .seconds(1)
        } else if rounds.hasOutrunWAL {
            state.position = .off(until: now)
        } else {
            state.position = .off(until: now + state.pause)
            state.pause = min(2 * state.pause, longestPause)
        }
    }

    func beginRound() { change { $0.roundsUnderWay += 1 } }

    func endRound(bytes: Int) {
        change { state in
            state.roundsUnderWay -= 1
            guard case .on(var rounds) = state.position else { return }
            rounds.period.bytes += bytes
            state.position = .on(rounds)
        }
    }

    /// Turns rounds off for a minute, because the file system has no sync that they could share.
    func giveUp(now: Int64) { change { $0.position = .off(until: now + .seconds(60)) } }

    @discardableResult
    private func change(_ body: (inout State) -> Void) -> Bool {
        state.withLock { state in
            body(&state)
            let isOn = if case .on = state.position { true } else { false }
            isSwitchedOn.store(isOn, ordering: .relaxed)
            return isOn
        }
    }
}
