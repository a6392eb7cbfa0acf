import Bytes
import KafkaProtocol
import LogStorage
import Platform
import Raft
import RaftRuntime

/// A partition to read, and from where.
struct ReadItem: Sendable {
    let partition: TopicPartition
    let groupID: UInt64
    let offset: Int64
    let maxBytes: Int
    var currentLeaderEpoch: Int32 = -1
    var lastFetchedEpoch: Int32 = -1
    /// The consumer knows that it may read from a follower (KIP-392).
    var mayFollow = false
    /// Where the consumer is, if it would rather read from a replica there.
    var rack: String?
}

/// What a read found.
struct ReadOutcome: Sendable {
    var error: ErrorCode
    var highWatermark: Int64 = -1
    var logStartOffset: Int64 = -1
    var diverging: (epoch: Int32, endOffset: Int64)?
    var records = ByteRope()
    /// There is no use in waiting for more, as it ended at a limit; nor are segments read twice for it.
    var isFinal = false
    /// Who leads instead, where the client came to the wrong node.
    var leader: KnownLeader?
    /// Where the client should rather read; then there are no records.
    var preferredReplica: Int32?

    init(error: ErrorCode) { self.error = error }
}

extension PartitionShard {
    /// Reads partitions in their order until `maxBytes` are found.
    func read(
        _ items: [ReadItem],
        maxBytes: Int,
        mustReturnOne: Bool
    ) async -> [ReadOutcome] {
        var outcomes: [ReadOutcome] = []
        outcomes.reserveCapacity(items.count)
        var left = maxBytes
        var mustReturnOne = mustReturnOne
        for item in items {
            let outcome = await read(item, maxBytes: left, mustReturnOne: mustReturnOne)
            left -= outcome.records.count
            if !outcome.records.isEmpty { mustReturnOne = false }
            outcomes.append(outcome)
        }
        return outcomes
    }

    private func read(_ item: ReadItem, maxBytes: Int, mustReturnOne: Bool) async -> ReadOutcome {
        guard let partition = partition(item.partition, of: item.groupID) else {
            return ReadOutcome(error: .notLeaderOrFollower)
        }
        if let error = partition.checkReadable(
            clientEpoch: item.currentLeaderEpoch,
            offset: item.offset,
            mayFollow: item.mayFollow
        ) {
            var outcome = ReadOutcome(error: error)
            if error == .notLeaderOrFollower || error == .fencedLeaderEpoch {
                outcome.leader = partition.knownLeader
            }
            return outcome
        }
        var outcome = ReadOutcome(error: .none)
        outcome.highWatermark = partition.log.logEndOffset.rawValue
        outcome.logStartOffset = partition.log.logStartOffset.rawValue
        let range = outcome.logStartOffset...outcome.highWatermark
        if let rack = item.rack, range.contains(item.offset),
            let near = preferredReplica(of: partition, rack: rack)
        {
            outcome.preferredReplica = near
            return outcome
        }
        if item.lastFetchedEpoch >= 0,
            let diverging = partition.log.divergence(
                offset: Offset(item.offset),
                epoch: LeaderEpoch(item.lastFetchedEpoch),
                current: LeaderEpoch(partition.leaderEpoch ?? -1)
            )
        {
            outcome.diverging = (diverging.epoch.rawValue, diverging.endOffset.rawValue)
            return outcome
        }
        let limit = min(maxBytes, item.maxBytes)
        guard limit > 0 || mustReturnOne else { return outcome }
        if partition.leaderEpoch != nil, item.offset > partition.log.logEndOffset.rawValue {
            // Whoever asks may have read more than is here: from another that leads by now, of which
            // this one has not heard. To be told that the offset is out of range would cost that
            // consumer its place.
            guard await partition.confirmsLead() else {
                return ReadOutcome(error: .notLeaderOrFollower)
            }
            outcome.highWatermark = partition.log.logEndOffset.rawValue
        }
        switch partition.log.read(
            from: Offset(item.offset),
            maxBytes: max(0, limit),
            minOneBatch: mustReturnOne
        )
        {
        case .bytes(let rope):
            outcome.records = rope
            outcome.isFinal = partition.log.bytesInMemory(from: Offset(item.offset)) > rope.count
        case .offsetOutOfRange: outcome.error = partition.outOfRange
        case .cold(let cold):
            let buffers = environment.readBuffers
            let found = await environment.coldReader.run {
                Result { try cold.perform(with: buffers) }
            }
            switch found {
            case .success(let rope):
                outcome.records = rope
                outcome.isFinal = true
            case .failure(let error):
                outcome.error = cannotRead(partition, from: Offset(item.offset), error)
            }
        }
        return outcome
    }

    /// Why segments could not be read; what cannot be read here another replica may have, and it is to
    /// lead.
    func cannotRead(
        _ partition: Partition,
        from offset: Offset,
        _ error: any Error
    ) -> ErrorCode {
        guard partitions[partition.id] === partition else { return .notLeaderOrFollower }
        // Retention was faster.
        guard offset >= partition.log.logStartOffset else { return partition.outOfRange }
        readLimiter.limited { suppressed in
            environment.log.error(
                "a partition's segments cannot be read",
                [
                    "partition": "\(partition.id)", "error": "\(error)",
                    "suppressed": "\(suppressed)",
                ]
            )
        }
        if partition.leaderEpoch != nil { handOver(partition) }
        return .kafkaStorageError
    }

    /// Of the followers that keep up, one in the consumer's rack; `nil` if the leader is there too.
    private func preferredReplica(of partition: Partition, rack: String) -> Int32? {
        guard partition.leaderEpoch != nil, !partition.replica.isAlone else { return nil }
        let rackOf = environment.rackOf
        let own = Int32(truncatingIfNeeded: environment.replicaID.rawValue)
        guard rackOf(own) != rack else { return nil }
        let status = partition.replica.status
        let near = status.followersThatKeepUp.filter { peer in
            peer.match >= status.commit && manager.peers.isLinked(peer.id)
                && rackOf(Int32(truncatingIfNeeded: peer.id.rawValue)) == rack
        }
        return near.map { Int32(truncatingIfNeeded: $0.id.rawValue) }.min()
    }

    /// Fires `signal` when any of the partitions has news.
    func notify(_ signal: FetchSignal, of ids: [TopicPartition]) {
        for id in ids { partitions[id]?.notify(signal) }
    }

    func forget(_ signal: FetchSignal, of ids: [TopicPartition]) {
        for id in ids { partitions[id]?.forget(signal) }
    }
}
