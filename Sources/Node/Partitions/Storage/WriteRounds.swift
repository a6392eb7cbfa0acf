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

    private let localNode: LocalNode
    private let dataDisk: DataDisk
    private let writing: SegmentWriting
    private var policy: WriteRoundPolicy
    private(set) var state = State.off

    init(_ localNode: LocalNode, dataDisk: DataDisk, writing: SegmentWriting) {
        self.localNode = localNode
        self.dataDisk = dataDisk
        self.writing = writing
        policy = WriteRoundPolicy(writing.directWrites.rounds, loops: localNode.loops)
    }

    /// Follows the node's switch, unless a round is under way; true if that has turned rounds off.
    mutating func followSwitch(now: MonotonicTime) -> Bool {
        guard state == .off || state == .idle else { return false }
        let (wal, node) = (dataDisk.wal, writing.writeRounds)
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
        precondition(state == .idle || state == .gathering, "a round gathers while \(state)")
        let backlog = dataDisk.wal.backlogNanoseconds
        let isGathered =
            candidates.isEmpty
            || canWrite && policy.isGathered(candidates, after: waited, walBacklog: backlog)
        state = isGathered ? .idle : .gathering
        return isGathered ? policy.choose(among: candidates) : nil
    }

    mutating func begin(_ round: Round) {
        state = .writing(round)
        writing.writeRounds.beginRound()
        writing.directWriteMetrics.rounds.increment()
    }

    /// Ends the round that is being written, behind which `waitingBytes` have queued.
    mutating func end(writtenBytes: Int, waitingBytes: Int, now: MonotonicTime) {
        guard case .writing(let round) = state else { preconditionFailure("no round is under way") }
        writing.writeRounds.endRound(
            bytes: writtenBytes,
            gatherTime: round.gatherTime,
            writeTime: now - round.began
        )
        writing.flushMeter.record(bytes: writtenBytes, at: now)
        policy.expectedBytes = round.gatheredBytes + waitingBytes
        state = .idle
    }
}
