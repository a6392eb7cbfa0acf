import Bytes
import KafkaProtocol
import Platform

/// Creates checkpoints from a log's state.
extension Checkpoint {
    /// The log as of its last applied entry, with the segments that it has so far.
    package init(of log: PartitionLog) {
        self.init()
        snapshotIndex = log.checkpoint.snapshotIndex
        raftIndex = log.appliedRaftIndex
        raftTerm = log.appliedTerm
        logStartOffset = log.logStartOffset
        logEndOffset = log.logEndOffset
        epochs = log.epochs
        segments = log.segments
        log.producers.store(in: &self)
        features = log.features
        sections = log.sections
        remote = log.remote
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .producersForgotten {
            producers = producers.filter { $0.value.transactionStart != nil }
        }
        #endif
    }

    /// The log's last checkpoint without the segments that were dropped or rewritten since.
    init(afterRemovalsOf log: PartitionLog) {
        self = log.checkpoint
        segments = log.segments
        // The sections describe the current segments; applying one of their decisions again changes
        // nothing.
        sections = log.sections
        remote = log.remote
        logStartOffset = min(max(log.logStartOffset, logStartOffset), logEndOffset)
        epochs.truncate(before: logStartOffset)
    }

    /// The log's last checkpoint, with all its segments: only the receiver knows which it needs.
    init(forSnapshotOf log: PartitionLog) {
        guard log.remote.isTiered, !log.staysWhole, !log.checkpoint.segments.isEmpty else {
            self = log.checkpoint
            return
        }
        // Use the current remote log, which may cover many more segments than the stored one.
        self.init(afterRemovalsOf: log)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .tieredReplicaEmptied {
            segments.removeFirst(segments.firstPosition { $0.nextOffset > log.remote.end })
        }
        if PlantedMistake.inForce == .snapshotOmitsRemote { remote = RemoteLog() }
        #endif
    }
}
