import KafkaProtocol
import LogStorage
import Platform

/// An offset that was asked for by its time.
struct OffsetLookup: Sendable {
    var error: ErrorCode
    var offset: Int64 = -1
    var timestamp: Int64 = -1
    var leaderEpoch: Int32 = -1
}

extension PartitionShard {
    /// The special timestamps of ListOffsets.
    private enum Moment {
        static let latest: Int64 = -1
        static let earliest: Int64 = -2
        static let largestTimestamp: Int64 = -3
        /// KIP-405: the earliest on the local disk, which here is the earliest there is.
        static let earliestLocal: Int64 = -4
        /// KIP-1005: the latest in tiered storage, where nothing is.
        static let latestTiered: Int64 = -5
    }

    func offset(
        of id: TopicPartition,
        group: UInt64,
        timestamp: Int64,
        clientEpoch: Int32
    ) async -> OffsetLookup {
        guard let partition = partition(id, of: group) else {
            return OffsetLookup(error: .notLeaderOrFollower)
        }
        if let error = partition.checkLeadership(clientEpoch: clientEpoch) {
            return OffsetLookup(error: error)
        }
        var answer = OffsetLookup(error: .none)
        answer.leaderEpoch = partition.leaderEpoch ?? -1
        let log = partition.log
        switch timestamp {
        case Moment.latest: answer.offset = log.logEndOffset.rawValue
        case Moment.earliest, Moment.earliestLocal: answer.offset = log.logStartOffset.rawValue
        case Moment.largestTimestamp:
            if let found = log.maxTimestamp {
                answer.offset = found.offset.rawValue
                answer.timestamp = found.timestamp
            }
        case Moment.latestTiered: answer.leaderEpoch = -1
        case ..<0: answer.error = .unsupportedVersion
        default:
            do {
                guard let found = try await find(timestamp, in: log) else { break }
                answer.offset = found.offset.rawValue
                answer.timestamp = found.timestamp
            } catch {
                answer.error = cannotRead(partition, from: log.logStartOffset, error)
            }
        }
        return answer
    }

    private func find(_ timestamp: Int64, in log: PartitionLog) async throws -> TimeLookup.Found? {
        while true {
            let start = log.logStartOffset
            switch log.lookUp(timestamp: timestamp) {
            case .found(let found): return found
            case .cold(let lookup, let otherwise):
                let found: Result<TimeLookup.Found?, any Error> = await coldReader.run {
                    Result { try lookup.perform() }
                }
                // Retention was faster: what is left is looked through.
                if case .failure = found, log.logStartOffset > start { continue }
                return try found.get() ?? otherwise
            }
        }
    }

    /// Where an epoch ended; a consumer goes back to there.
    func endOffset(
        of id: TopicPartition,
        group: UInt64,
        epoch: Int32,
        clientEpoch: Int32
    ) async -> (error: ErrorCode, epoch: Int32, endOffset: Int64) {
        guard let partition = partition(id, of: group) else {
            return (.notLeaderOrFollower, -1, -1)
        }
        if let error = partition.checkLeadership(clientEpoch: clientEpoch) {
            return (error, -1, -1)
        }
        // Others may lead by now, and have what this one lacks.
        guard await partition.confirmsLead() else { return (.notLeaderOrFollower, -1, -1) }
        if let error = partition.checkLeadership(clientEpoch: clientEpoch) {
            return (error, -1, -1)
        }
        let found = partition.log.epochs.endOffset(
            of: LeaderEpoch(epoch),
            current: LeaderEpoch(partition.leaderEpoch ?? -1),
            logEnd: partition.log.logEndOffset
        )
        return (.none, found.epoch.rawValue, found.end.rawValue)
    }

    func deleteRecords(
        of id: TopicPartition,
        group: UInt64,
        before offset: Int64
    ) async -> (lowWatermark: Int64, error: ErrorCode) {
        guard let partition = partition(id, of: group) else { return (-1, .notLeaderOrFollower) }
        return await partition.deleteRecords(before: offset)
    }
}
