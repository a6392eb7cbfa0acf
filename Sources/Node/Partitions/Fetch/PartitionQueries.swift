import KafkaProtocol
import LogStorage
import Platform
import RaftRuntime

extension PartitionShard {
    /// Looks up an offset; `deadline` bounds the wait for the object
    /// store.
    package func offset(
        of id: TopicPartition,
        group: UInt64,
        _ query: OffsetQuery,
        clientEpoch: LeaderEpoch,
        isReadCommitted: Bool = false,
        until deadline: MonotonicTime = .max
    ) async -> OffsetLookup {
        guard let partition = partition(id, of: group) else {
            return OffsetLookup(error: .notLeaderOrFollower)
        }
        if let error = partition.checkLeadership(clientEpoch: clientEpoch) {
            return OffsetLookup(error: error)
        }
        // A newer leader may have deleted records. A quiesced group is not woken for this, since
        // monitors ask for every partition; it wakes once its node misses the others' heartbeats.
        if case .earliest = query, !partition.replica.info.isQuiescent {
            guard await partition.confirmsLead(), partition.leaderEpoch != nil else {
                return OffsetLookup(error: .notLeaderOrFollower)
            }
        }
        if let error = partition.startRefusal {
            guard case .latest = query else { return OffsetLookup(error: error) }
        }
        let search = OffsetSearch(
            partition: partition,
            reader: reader,
            coldReader: coldReader,
            clock: loop.clock,
            deadline: deadline
        )
        return await search.run(query, isReadCommitted: isReadCommitted)
    }

    /// The end offset of a leader epoch, to which a consumer rewinds after a truncation.
    package func endOffset(
        of id: TopicPartition,
        group: UInt64,
        epoch: LeaderEpoch,
        clientEpoch: LeaderEpoch
    ) async -> (error: ErrorCode, epoch: LeaderEpoch, endOffset: Offset) {
        guard let partition = partition(id, of: group) else {
            return (.notLeaderOrFollower, -1, -1)
        }
        if let error = partition.checkLeadership(clientEpoch: clientEpoch) {
            return (error, -1, -1)
        }
        // Another replica may have become leader, and have records that this one lacks.
        guard await partition.confirmsLead() else { return (.notLeaderOrFollower, -1, -1) }
        if let error = partition.checkLeadership(clientEpoch: clientEpoch) {
            return (error, -1, -1)
        }
        let epochs = partition.log.visibleEpochs
        let found = epochs.endOffset(
            of: epoch,
            current: partition.leaderEpoch ?? -1,
            logEnd: partition.log.logEndOffset
        )
        // An epoch before all of this log's epochs belongs to a mirror's source, and may have
        // lasted until the mirror's end. Epoch 0 is not a Raft term, but kafka-go and sarama commit
        // offsets with it. If it ended at the log start, the next consumer would see a truncation
        // and read everything again.
        let foreignEnd = partition.rules.endOfForeignEpoch
        if foreignEnd != nil || epoch == 0, found.epoch == epoch, epoch >= 0,
            epoch < epochs.entries.first?.epoch ?? .none
        {
            let end = foreignEnd?(epoch) ?? partition.log.logEndOffset
            return (.none, epoch, max(end, found.end))
        }
        return (.none, found.epoch, found.end)
    }

    /// The committed state of a partition's producers; `nil` without a working replica.
    package func producers(of id: TopicPartition, group: UInt64) -> [Int64: ProducerTable.Producer]?
    {
        guard let partition = partition(id, of: group), !partition.hasFailed else { return nil }
        return partition.log.producers.producers
    }
}
