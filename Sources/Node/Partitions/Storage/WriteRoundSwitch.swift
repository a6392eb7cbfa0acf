import NodeCore
import Platform
import Synchronization
import WriteAheadLog

/// Decides when a node's partitions write directly in rounds that share one sync; used from all loops.
///
/// Rounds trade latency for rate, so they begin only once writes queue in front of the WAL. They end
/// when they carry less than the WAL could (``RoundsTrial``), or leave the disk mostly idle
/// (docs/decisions/0060-large-batches-are-written-once.md). All loops switch together,
/// because the first ones would shorten the queue that the others go by.
package final class WriteRoundSwitch: Sendable {
    /// The nanoseconds in which a loop had a round under way, and in which it had none.
    struct Times {
        var writing: Nanoseconds = 0
        var idle: Nanoseconds = 0
    }

    /// Sums over the rounds that have ended since `began`.
    private struct Period {
        let began: MonotonicTime
        var bytes = 0
        var times = Times()
        /// The bytes that were in rounds or behind them, times the nanoseconds for which they were.
        var queuedByteNanoseconds = 0.0

        /// The time for which a byte waited on average.
        var queueNanoseconds: Double { queuedByteNanoseconds / Double(max(1, bytes)) }
    }

    private struct Rounds {
        /// The highest rate that the WAL or the rounds have reached.
        var peakBytesPerSecond: Int
        var period: Period
        /// The rate of about the last two seconds.
        var recentBytesPerSecond: Int
        /// The end of the last period in which the disk had no time to write the bytes twice.
        var busyAt: MonotonicTime
        var hasOutrunWAL = false
        /// Whether the last period carried less than the WAL could.
        var wasSlow = false
    }

    private enum Position {
        case off(until: MonotonicTime)
        case on(Rounds)
    }

    private struct State {
        var position = Position.off(until: .min)
        /// The pause after the next attempt that is no faster than the WAL.
        var pause = Nanoseconds.seconds(1)
        /// How long rounds continue on a mostly idle disk.
        ///
        /// It grows if they are needed again soon: burst credit makes a volume seem idle.
        var idleTimeout = WriteRoundSwitch.shortestIdleTimeout
        var idleTimeoutEndedAt = MonotonicTime(Int64.min / 2)
        var roundsUnderWay = 0
        var trial = RoundsTrial()
    }

    private static let period = Nanoseconds.milliseconds(500)
    private static let longestPause = Nanoseconds.seconds(8)
    private static let shortestIdleTimeout = Nanoseconds.seconds(2)
    private static let longestIdleTimeout = Nanoseconds.seconds(64)
    /// The WAL has carried a load once it has also met that load's flushes.
    private static let walTrial = Nanoseconds.seconds(20)

    private let limits: DirectWriteLimits.Rounds
    private let state = Mutex(State())
    private let isSwitchedOn = Atomic(false)

    package init(_ limits: DirectWriteLimits.Rounds) { self.limits = limits }

    /// False if rounds are off and stay so; it takes no lock.
    func mayBeOn(backlogNanoseconds: Nanoseconds) -> Bool {
        isSwitchedOn.load(ordering: .relaxed)
            || backlogNanoseconds >= Nanoseconds(limits.backlogNanoseconds)
    }

    /// Whether that queue in front of the WAL shows that the disk is the limit.
    ///
    /// Under pressure its bytes say little, because most wait at the ``ProduceGate`` or at a leader.
    func isSaturated(_ backlog: WALBacklog?, pressure: WritePressure) -> Bool {
        guard let backlog, backlog.nanoseconds >= limits.backlogNanoseconds else { return false }
        return backlog.bytes >= limits.backlogBytes || pressure >= .walNearLimit
    }

    /// Turns rounds on or off, and returns whether they are on.
    func update(
        _ backlog: WALBacklog?,
        pressure: WritePressure = .normal,
        now: MonotonicTime
    ) -> Bool {
        change { state in
            switch state.position {
            case .off(let until):
                guard let backlog, isSaturated(backlog, pressure: pressure),
                    case let measuredAt = MonotonicTime(backlog.measuredAt), measuredAt > until,
                    now - measuredAt < 2 * BacklogMeter.period,
                    state.trial.beginsRounds(walRate: backlog.bytesPerSecond, now: now)
                else { return }
                state.idleTimeout =
                    now - state.idleTimeoutEndedAt < Self.walTrial
                    ? min(4 * state.idleTimeout, Self.longestIdleTimeout) : Self.shortestIdleTimeout
                let rounds = Rounds(
                    peakBytesPerSecond: backlog.bytesPerSecond,
                    period: Period(began: now),
                    recentBytesPerSecond: backlog.bytesPerSecond,
                    busyAt: now
                )
                state.position = .on(rounds)
            case .on(var rounds):
                // While a round gathers, the WAL may be waiting for the disk.
                if backlog?.nanoseconds ?? 0 >= limits.backlogNanoseconds { rounds.busyAt = now }
                judge(rounds, &state, now: now)
            }
        }
    }

    private func judge(_ rounds: Rounds, _ state: inout State, now: MonotonicTime) {
        let length = now - rounds.period.began
        // On a very slow disk, one round can outlast a period.
        guard length >= Self.period, rounds.period.bytes > 0 || state.roundsUnderWay == 0 else {
            return
        }
        let rate = Int(Double(rounds.period.bytes) * 1e9 / Double(length.rawValue))
        // With its flushes, the WAL carries at most half of the peak.
        if rate > rounds.peakBytesPerSecond * 2 / 5 {
            let isBusy = 3 * rounds.period.times.writing >= 2 * rounds.period.times.idle
            let next = Rounds(
                peakBytesPerSecond: max(rounds.peakBytesPerSecond, rate),
                period: Period(began: now),
                recentBytesPerSecond: (3 * rounds.recentBytesPerSecond + rate) / 4,
                busyAt: isBusy ? now : rounds.busyAt,
                hasOutrunWAL: true
            )
            let isQueueShort =
                3 * rounds.period.queueNanoseconds < 2 * Double(limits.backlogNanoseconds)
            if now - next.busyAt >= state.idleTimeout {
                (state.position, state.idleTimeoutEndedAt) = (.off(until: now), now)
                state.trial.forget()
            } else if state.trial.endsRounds(
                rate: next.recentBytesPerSecond,
                isQueueShort: isBusy && isQueueShort,
                now: now
            ) {
                state.position = .off(until: now)
            } else {
                state.position = .on(next)
            }
            state.pause = .seconds(1)
        } else if !rounds.wasSlow, rounds.period.bytes > 0,
            length - rounds.period.times.writing < 2 * Self.period
        {
            // One slow period proves little, unless the load has paused. A first round waits behind
            // the disk's queue, and the load dips while other nodes change over.
            var next = rounds
            (next.period, next.wasSlow) = (Period(began: now), true)
            state.position = .on(next)
        } else if rounds.hasOutrunWAL {
            state.position = .off(until: now)
            state.trial.forget()
        } else {
            state.position = .off(until: now + state.pause)
            state.pause = min(2 * state.pause, Self.longestPause)
        }
    }

    func beginRound() { change { $0.roundsUnderWay += 1 } }

    func endRound(bytes: Int, queuedBytes: Int, _ times: Times) {
        change { state in
            state.roundsUnderWay -= 1
            guard case .on(var rounds) = state.position else { return }
            rounds.period.bytes += bytes
            rounds.period.queuedByteNanoseconds +=
                Double(queuedBytes) * Double((times.writing + times.idle).rawValue)
            rounds.period.times.writing += times.writing
            rounds.period.times.idle += times.idle
            state.position = .on(rounds)
        }
    }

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
