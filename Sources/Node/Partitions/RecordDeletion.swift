import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime

/// The effect of a DeleteRecords request on a partition.
package enum RecordDeletion: Sendable {
    case refused(ErrorCode)
    /// No visible record is below the offset.
    case nothing(lowWatermark: Offset)
    case due(Range<Offset>)

    /// An `offset` of -1 is the log's end.
    fileprivate init(before offset: Offset, in partition: Partition) {
        let log = partition.log
        let (start, end) = (log.visibleStartOffset, log.logEndOffset)
        let target = offset == -1 ? end : offset
        if let error = partition.checkLeadership(clientEpoch: -1)
            ?? partition.rules.appendRefusal?.code
        {
            self = .refused(error)
        } else if let error = partition.startRefusal {
            self = .refused(error)
        } else if partition.isCompacted, partition.configuration.compaction?.alsoDeletes == false {
            self = .refused(.policyViolation)
        } else if target < 0 || target > end {
            self = .refused(.offsetOutOfRange)
        } else {
            self = target > start ? .due(start..<target) : .nothing(lowWatermark: start)
        }
    }
}

extension PartitionShard {
    package func planDeletion(
        of id: TopicPartition,
        group: UInt64,
        before offset: Offset
    ) async -> RecordDeletion {
        guard let partition = partition(id, of: group) else {
            return .refused(.notLeaderOrFollower)
        }
        let plan = RecordDeletion(before: offset, in: partition)
        if case .refused(let error) = plan, error != .offsetOutOfRange { return plan }
        // A deposed leader lacks its successor's records, so it finds too little to delete.
        return await partition.confirmsLead() ? plan : .refused(.notLeaderOrFollower)
    }

    /// The act under which ``deleteRecords(of:group:before:act:)`` would hide records; 0 for none.
    package func hidingAct(of id: TopicPartition, group: UInt64, given act: Int64) -> Int64 {
        partition(id, of: group)?.hidingAct(given: act) ?? act
    }

    /// Hides the records under an act; with act 0 they are deleted, unless others are hidden.
    package func deleteRecords(
        of id: TopicPartition,
        group: UInt64,
        before offset: Offset,
        act: Int64 = 0
    ) async -> (lowWatermark: Offset, error: ErrorCode) {
        guard let partition = partition(id, of: group) else { return (-1, .notLeaderOrFollower) }
        return await partition.deleteRecords(before: offset, act: act)
    }
}

extension Partition {
    /// A permanent deletion would remove records that earlier acts keep, and their undo would not
    /// detect it.
    fileprivate func hidingAct(given act: Int64) -> Int64 {
        act == 0 ? log.hidden.entries.last?.act ?? 0 : act
    }

    /// Advances the log start through the Raft log, so that every replica applies the change.
    func deleteRecords(
        before offset: Offset,
        act: Int64 = 0
    ) async -> (lowWatermark: Offset, error: ErrorCode) {
        let offsets: Range<Offset>
        switch RecordDeletion(before: offset, in: self) {
        case .refused(let error): return (-1, error)
        case .nothing(let start): return (start, .none)
        case .due(let due): offsets = due
        }
        CoverageMark.recordsDeleted.hit()
        let (first, end) = (offsets.lowerBound, offsets.upperBound)
        let act = hidingAct(given: act)
        let command: PartitionCommand =
            act == 0
            ? .deleteRecords(before: end) : .hiding(.hide(act: act, offsets: first..<end))
        pendingDeletions.append(end)
        defer {
            if let own = pendingDeletions.firstIndex(of: end) { pendingDeletions.remove(at: own) }
        }
        do {
            _ = try await replica.proposeAndWait(RaftPayload(command.encoded()))
        } catch {
            return (-1, AppendError(proposing: error).code)
        }
        // The act was undone meanwhile. Clients retry this error, and get another act.
        guard log.visibleStartOffset >= end else { return (-1, .requestTimedOut) }
        if !isRemoved { events.deletions.requested(of: self, offsets) }
        return (log.visibleStartOffset, .none)
    }

    /// Removes the segments below the log's start now, instead of at the next check of retention.
    package func dropDeletedSegments() {
        guard !isRemoved, let oldest = log.segments.first, oldest.nextOffset <= log.logStartOffset,
            log.applyRetention(now: events.shard.localNode.clusterClock.now, expires: false)
        else { return }
        chargeMemory()
        events.flusher.requestFlush(self)
    }
}
