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

/// What the timestamp of a ListOffsets request asks for.
enum OffsetQuery: Sendable {
    case latest
    case earliest
    case largestTimestamp
    /// An offset of tiered storage, where nothing is.
    case tiered
    case time(Int64)

    /// `nil` for a special timestamp that the request's version does not have.
    init?(timestamp: Int64, version: Int16) {
        switch (timestamp, version) {
        case (0..., _): self = .time(timestamp)
        case (-1, _): self = .latest
        // -4 is the earliest on the local disk (KIP-405), which is the earliest there is.
        case (-2, _), (-4, 8...): self = .earliest
        case (-3, 7...): self = .largestTimestamp
        case (-5, 9...), (-6, 11...): self = .tiered
        default: return nil
        }
    }
}

extension PartitionShard {
    func offset(
        of id: TopicPartition,
        group: UInt64,
        _ query: OffsetQuery,
        clientEpoch: Int32,
        isReadCommitted: Bool = false
    ) async -> OffsetLookup {
        guard let partition = partition(id, of: group) else {
            return OffsetLookup(error: .notLeaderOrFollower)
        }
        if let error = partition.checkLeadership(clientEpoch: clientEpoch) {
            return OffsetLookup(error: error)
        }
        let log = partition.log
        func end() -> Offset { isReadCommitted ? log.lastStableOffset : log.logEndOffset }
        func result(_ offset: Offset, timestamp: Int64 = -1) -> OffsetLookup {
            let epoch =
                offset < log.logEndOffset
                ? log.epochs.epoch(at: offset).rawValue : partition.leaderEpoch ?? -1
            return OffsetLookup(
                error: .none,
                offset: offset.rawValue,
                timestamp: timestamp,
                leaderEpoch: epoch
            )
        }
        while true {
            let start = log.logStartOffset
            do {
                let found: TimeLookup.Found?
                switch query {
                case .latest:
                    var latest = result(end())
                    latest.leaderEpoch = partition.leaderEpoch ?? -1
                    return latest
                case .earliest: return result(start)
                case .tiered: found = nil
                case .largestTimestamp: found = try await findNewest(in: log)
                case .time(let timestamp): found = try await find(timestamp, in: log)
                }
                for segment in log.segments { checkIndexes(of: segment, in: partition) }
                guard let found, found.offset < end() else { return OffsetLookup(error: .none) }
                if found.offset >= log.logStartOffset {
                    return result(found.offset, timestamp: found.timestamp)
                }
            } catch {
                guard log.logStartOffset > start || log.isOfReplacedSegment(error) else {
                    return OffsetLookup(error: cannotRead(partition, from: start, error))
                }
            }
            // Retention or a rewrite was faster than the search, which is repeated on what is left.
        }
    }

    private func find(_ timestamp: Int64, in log: PartitionLog) async throws -> TimeLookup.Found? {
        var next: Offset? = log.logStartOffset
        while let start = next {
            let lookup = log.lookUp(timestamp: timestamp, from: start)
            guard !lookup.isEmpty else { return nil }
            let found = try await coldReader.run { Result { try lookup.perform() } }.get()
            if let found { return found }
            next = lookup.continuation
        }
        return nil
    }

    /// The first record with the largest timestamp.
    private func findNewest(in log: PartitionLog) async throws -> TimeLookup.Found? {
        guard let stated = log.maxTimestamp?.timestamp else { return nil }
        if let found = try await find(stated, in: log) { return found }
        // The record with that timestamp is deleted.
        let lookup = log.lookUpLargestTimestamp()
        let largest = try await coldReader.run { Result { try lookup.perform() } }.get()
        return largest < 0 ? nil : try await find(largest, in: log)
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

    /// The committed state of a partition's producers; `nil` without a working replica.
    func producers(of id: TopicPartition, group: UInt64) -> [Int64: ProducerTable.Producer]? {
        guard let partition = partition(id, of: group), !partition.hasFailed else { return nil }
        return partition.log.producers.producers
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
