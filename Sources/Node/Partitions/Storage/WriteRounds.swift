import NodeCore
import Platform
import WriteAheadLog

/// The state of one loop's rounds of direct writes, for its ``DirectWriter``.
struct WriteRounds {
    /// One is synced while the next is written; more would end together, and leave the disk idle.
    private static let mostUnderWay = 2

    private let dataDisk: DataDisk
    private let writing: SegmentWriting
    private var policy: WriteRoundPolicy
    private(set) var areOn = false
    private var underWay = 0
    /// The bytes that waited for the rounds under way, including those that they left to the WAL.
    private var gatheredBytes = 0
    private var hasLeftOut = false
    /// When rounds were turned on, or the last one began or ended.
    private var changedAt = MonotonicTime(0)
    /// The times with and without a round under way that the switch has not been given yet.
    private var times = WriteRoundSwitch.Times()

    init(_ localNode: LocalNode, dataDisk: DataDisk, writing: SegmentWriting) {
        self.dataDisk = dataDisk
        self.writing = writing
        policy = WriteRoundPolicy(writing.directWrites.rounds, loops: localNode.loops)
    }

    var isFull: Bool { underWay >= Self.mostUnderWay }

    /// Follows the node's switch; true if that has turned rounds off.
    mutating func followSwitch(now: MonotonicTime) -> Bool {
        let (wal, node, wereOn) = (dataDisk.wal, writing.writeRounds, areOn)
        areOn =
            node.mayBeOn(backlogNanoseconds: Nanoseconds(wal.backlogNanoseconds))
            && node.update(wal.backlog, pressure: wal.pressure, now: now)
        guard areOn != wereOn else { return false }
        (policy.expectedBytes, hasLeftOut) = (.max, false)
        (changedAt, times) = (now, WriteRoundSwitch.Times())
        return wereOn
    }

    /// For how long partitions that have been queued `since` then have had the disk to themselves.
    func wait(since: MonotonicTime, now: MonotonicTime) -> Nanoseconds {
        now - max(since, changedAt)
    }

    /// The way of each candidate; `nil` if they wait for more bytes, or for other rounds.
    mutating func gather(
        _ candidates: [WriteRoundPolicy.Candidate],
        after waited: Nanoseconds
    ) -> [WriteRoundPolicy.Choice]? {
        let wait: WriteRoundPolicy.Wait =
            underWay > 0
            ? .behindRounds
            : hasLeftOut
                ? .leftOut
                : .forBytes(
                    nanoseconds: waited,
                    walBacklog: Nanoseconds(dataDisk.wal.backlogNanoseconds)
                )
        guard let choices = policy.choose(among: candidates, wait) else { return nil }
        hasLeftOut = choices.contains(.laterRound)
        return choices
    }

    mutating func begin(gatheredBytes bytes: Int, now: MonotonicTime) {
        if underWay > 0 { CoverageMark.roundsOverlap.hit() }
        noteChange(at: now)
        underWay += 1
        gatheredBytes += bytes
        writing.writeRounds.beginRound()
        writing.directWriteMetrics.rounds.increment()
    }

    /// Ends a round that began with `bytes`; `waitingBytes` are queued now.
    mutating func end(
        gatheredBytes bytes: Int,
        writtenBytes: Int,
        waitingBytes: Int,
        now: MonotonicTime
    ) {
        precondition(underWay > 0, "no round is under way")
        noteChange(at: now)
        let queuedBytes = gatheredBytes + waitingBytes
        writing.writeRounds.endRound(bytes: writtenBytes, queuedBytes: queuedBytes, times)
        writing.flushMeter.record(bytes: writtenBytes, at: now)
        policy.expectedBytes = queuedBytes
        times = WriteRoundSwitch.Times()
        underWay -= 1
        gatheredBytes -= bytes
    }

    private mutating func noteChange(at now: MonotonicTime) {
        if underWay > 0 { times.writing += now - changedAt } else { times.idle += now - changedAt }
        changedAt = now
    }
}
