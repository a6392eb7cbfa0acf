import NodeCore
import Platform
import WriteAheadLog

/// The state of one loop's rounds of direct writes, for its ``DirectWriter``.
struct WriteRounds {
    struct Round: Equatable {
        /// The bytes that waited for the round, including those that it left to the WAL.
        let gatheredBytes: Int
        let gatherTime: Int64
        let began: MonotonicTime
    }

    enum State: Equatable {
        case off
        /// They are on, and no partition is queued or the next round is about to be planned.
        case idle
        case gathering
        case writing(Round)
    }

    private let environment: ShardEnvironment
    private var policy: WriteRoundPolicy
    private(set) var state = State.off

    init(_ environment: ShardEnvironment) {
        self.environment = environment
        policy = WriteRoundPolicy(environment.directWrites.rounds, loops: environment.loops)
    }

    /// Follows the node's switch, unless a round is under way; true if that has turned rounds off.
    mutating func followSwitch(now: MonotonicTime) -> Bool {
        guard state == .off || state == .idle else { return false }
        let (wal, node) = (environment.wal, environment.writeRounds)
        let isOn =
            node.mayBeOn(backlogNanoseconds: wal.backlogNanoseconds)
            && node.update(wal.backlog, pressure: wal.pressure, now: now)
        let haveEnded = state == .idle && !isOn
        if haveEnded { policy.expectedBytes = .max }
        state = isOn ? .idle : .off
        return haveEnded
    }

    /// The way of each candidate; `nil` if the round waits for more bytes, or for the worker.
    mutating func gather(
        _ candidates: [WriteRoundPolicy.Candidate],
        after waited: Int64,
        canWrite: Bool
    ) -> [WriteRoundPolicy.Choice]? {
        let backlog = environment.wal.backlogNanoseconds
        let isGathered =
            candidates.isEmpty
            || canWrite && policy.isGathered(candidates, after: waited, walBacklog: backlog)
        state = isGathered ? .idle : .gathering
        return isGathered ? policy.choose(among: candidates) : nil
    }

    mutating func begin(_ round: Round) {
        state = .writing(round)
        environment.writeRounds.beginRound()
        environment.directWriteMetrics.rounds.increment()
    }

    /// Ends the round that is being written, behind which `waitingBytes` have queued.
    mutating func end(writtenBytes: Int, waitingBytes: Int, now: MonotonicTime) {
        guard case .writing(let round) = state else { preconditionFailure("no round is under way") }
        environment.writeRounds.endRound(
            bytes: writtenBytes,
            gatherTime: round.gatherTime,
            writeTime: now - round.began
        )
        environment.flushMeter.record(bytes: writtenBytes, at: now)
        policy.expectedBytes = round.gatheredBytes + waitingBytes
        state = .idle
    }
}
