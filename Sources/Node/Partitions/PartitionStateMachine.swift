import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime

/// Applies a partition's committed entries to its log.
///
/// An entry's payload is a record batch, whose first byte is 0 because it begins with a base offset
/// below 2^56, or a ``PartitionCommand``, whose first byte is not; or it is empty.
final class PartitionStateMachine: StateMachine, @unchecked Sendable {
    // Unchecked: confined to the loop of its partition.

    /// Why no further entry is applied.
    enum Halt {
        /// The batch of this entry does not continue the log.
        ///
        /// Raft cannot detect such a fork if a node that was rolled back has voted twice in one term.
        case forked(at: LogIndex)
        /// The replicated state refused a batch, or a feature refused its section.
        case replayFailed(any Error)
    }

    let log: PartitionLog
    private(set) var lastApplied: LogIndex
    private(set) var halt: Halt?
    let states: [any PartitionState.Type]
    /// Set by a feature's command, a restore or a snapshot, until the partition has asked for rules.
    var haveFeaturesChanged = false
    /// Set by a ``HidingCommand``, a snapshot, a restore or the end of tiering, until the observers
    /// are notified.
    var hasHidingChanged = false
    /// Set only for an internal topic.
    weak var replicatedLog: ReplicatedLog?

    /// Set when the kept log prefix did not match a snapshot, or left no space for it, so that the
    /// next snapshot keeps none.
    var wantsWholeSnapshots = false
    /// Whether a leader with ``TrimmedRecords`` may send snapshots; ``TrimmedLeaders`` decides.
    var sharesTrimmedLog = false
    private let clusterClock: ClusterClock?
    let context: SnapshotContext

    init(log: PartitionLog, states: [any PartitionState.Type], context: SnapshotContext) {
        self.log = log
        self.states = states
        self.context = context
        clusterClock = context.shard?.localNode.clusterClock
        lastApplied = .zero
    }

    /// A replica without a shard trusts the system clock.
    private var now: ClusterTime {
        clusterClock?.now ?? ClusterTime(context.loop.clock.wall.rawValue)
    }

    /// Starts the state machine at the log's applied index, and opens the features' state.
    func begin() throws(MalformedBytes) {
        context.loop.preconditionInEventLoop()
        lastApplied = LogIndex(log.appliedRaftIndex)
        try log.features.open(states)
        log.features.truncate(at: log.logEndOffset)
    }

    /// Reloads the features' state after a snapshot or a restore has replaced their sections.
    private func reopenFeatures() {
        haveFeaturesChanged = true
        do { try log.features.open(states) } catch { halt = halt ?? .replayFailed(error) }
    }

    func canApply(_ entry: RaftEntry) -> Bool {
        let payload = ByteSlice(entry.payload)
        if payload.isRecordBatchEntry { return RecordBatch(entry: payload) != nil }
        switch PartitionCommand(decoding: payload) {
        case .feature: return states.contains { $0.takes(payload) }
        case let command: return command != nil || payload.isEmpty
        }
    }

    func apply(_ entry: RaftEntry) -> ByteSlice {
        guard entry.index > lastApplied, halt == nil else { return ByteSlice() }
        lastApplied = entry.index
        let index = entry.index.rawValue
        let epoch = LeaderEpoch(entry.term)
        let payload = ByteSlice(entry.payload)
        guard entry.kind == .normal, !payload.isEmpty else {
            log.advance(raftIndex: index, term: epoch)
            return ByteSlice()
        }
        if payload.isRecordBatchEntry {
            let batch = RecordBatch(committed: payload)
            guard batch.baseOffset == log.logEndOffset else {
                halt = .forked(at: entry.index)
                return ByteSlice()
            }
            log.append(batch: batch, raftIndex: index, term: epoch, now: now)
            do { try replicatedLog?.committed(batch) } catch { halt = .replayFailed(error) }
            return ByteSlice()
        }
        switch PartitionCommand(decoding: payload) {
        case .deleteRecords(let before): log.deleteRecords(before: before, raftIndex: index)
        case .hiding(let command):
            log.apply(command, raftIndex: index)
            hasHidingChanged = true
        case .evictProducers(let eviction): log.producers.apply(eviction)
        case .feature:
            let isTaken = log.features.apply(payload, producers: &log.producers)
            precondition(isTaken, "entry \(index) is no command of a registered state")
            haveFeaturesChanged = true
        case .compact(let command): log.apply(command, raftIndex: index)
        case .uploaded(let command):
            if log.isCleanEnough(command) { log.apply(command, raftIndex: index, term: epoch) }
        case .endTiering(let logStart):
            CoverageMark.tieringEnded.hit()
            log.endTiering(logStart: logStart, raftIndex: index)
            hasHidingChanged = true
        case .restore(let manifest):
            log.restore(manifest, raftIndex: index)
            log.sections.restoreEpoch = CheckpointSections.restoreInProgress
            reopenFeatures()
        case .restored(let epoch):
            log.sections.restoreEpoch = epoch
            hasHidingChanged = true
        case nil: preconditionFailure("entry \(index) is neither a batch nor a known command")
        }
        log.advance(raftIndex: index, term: epoch)
        return ByteSlice()
    }

    func snapshot(lastIndex: LogIndex, lastTerm: Term) throws -> ByteSlice {
        preconditionFailure("a partition is sent as its segments")
    }

    func restore(_ snapshot: ByteSlice, lastIndex: LogIndex, lastTerm: Term) throws {
        preconditionFailure("a partition is restored from segments")
    }

    /// Opens a snapshot of the segments; the Raft log has the later entries.
    func openSnapshot(lastIndex: LogIndex, lastTerm: Term) throws -> any SnapshotSource {
        context.loop.preconditionInEventLoop()
        guard log.trimmed == nil || sharesTrimmedLog else { throw SnapshotWithheld() }
        let format = context.shard?.localNode.logFormat() ?? .initial
        return PartitionSnapshotSource(log.snapshot(format: format), context)
    }

    func makeSnapshotSink(_ metadata: SnapshotMetadata) throws -> any SnapshotSink {
        PartitionSnapshotSink(self, metadata, context)
    }

    func restored(to replacement: LogReplacement) {
        context.loop.preconditionInEventLoop()
        wantsWholeSnapshots = false
        hasHidingChanged = true
        log.finishReplacing(with: replacement)
        lastApplied = LogIndex(log.appliedRaftIndex)
        reopenFeatures()
    }
}
