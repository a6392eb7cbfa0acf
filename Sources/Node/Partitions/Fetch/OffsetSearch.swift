import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform

/// The result of an offset lookup by timestamp.
package struct OffsetLookup: Sendable {
    package var error: ErrorCode
    package var offset: Offset = -1
    package var timestamp: Int64 = -1
    package var leaderEpoch: LeaderEpoch = -1

    package init(
        error: ErrorCode,
        offset: Offset = -1,
        timestamp: Int64 = -1,
        leaderEpoch: LeaderEpoch = -1
    ) {
        self.error = error
        self.offset = offset
        self.timestamp = timestamp
        self.leaderEpoch = leaderEpoch
    }
}

/// What the timestamp of a ListOffsets request asks for.
package enum OffsetQuery: Sendable {
    case latest
    case earliest
    case largestTimestamp
    /// The first offset on the leader's disk (KIP-405).
    case earliestLocal
    /// The last offset in the bucket (KIP-1005).
    case latestTiered
    /// The first offset that is not in the bucket yet (KIP-1023).
    case earliestPendingUpload
    case time(Int64)

    /// `nil` for a special timestamp that the request's version does not have.
    package init?(timestamp: Int64, version: Int16) {
        switch (timestamp, version) {
        case (0..., _): self = .time(timestamp)
        case (-1, _): self = .latest
        case (-2, _): self = .earliest
        case (-3, 7...): self = .largestTimestamp
        case (-4, 8...): self = .earliestLocal
        case (-5, 9...): self = .latestTiered
        case (-6, 11...): self = .earliestPendingUpload
        default: return nil
        }
    }

    /// Whether it may have to read records.
    package var isSearch: Bool {
        switch self {
        case .time, .largestTimestamp: true
        case .latest, .earliest, .earliestLocal, .latestTiered, .earliestPendingUpload: false
        }
    }
}

/// Runs one ListOffsets query on a partition's leader.
struct OffsetSearch {
    let partition: Partition
    let reader: PartitionReader
    let coldReader: Worker
    let clock: any Clock
    /// Bounds the wait for the object store.
    let deadline: MonotonicTime

    private var log: PartitionLog { partition.log }

    func run(_ query: OffsetQuery, isReadCommitted: Bool) async -> OffsetLookup {
        func end() -> Offset { isReadCommitted ? log.lastStableOffset : log.logEndOffset }
        func result(_ offset: Offset, timestamp: Int64 = -1) -> OffsetLookup {
            let epoch =
                offset < log.logEndOffset
                ? log.epochs.epoch(at: offset) : partition.leaderEpoch ?? -1
            return OffsetLookup(
                error: .none,
                offset: offset,
                timestamp: timestamp,
                leaderEpoch: epoch
            )
        }
        func ifReadable(_ offset: Offset) -> OffsetLookup {
            offset >= .zero && offset < end() ? result(offset) : OffsetLookup(error: .none)
        }
        while true {
            let (start, localStart) = (log.visibleStartOffset, log.localStartOffset)
            let remote = log.remote
            do {
                let found: TimeLookup.Found?
                switch query {
                case .latest:
                    var latest = result(end())
                    latest.leaderEpoch = partition.leaderEpoch ?? -1
                    return latest
                case .earliest: return result(start)
                case .earliestLocal: return result(remote.isTiered ? max(localStart, start) : start)
                case .latestTiered:
                    return ifReadable((remote.isTiered ? max(remote.end, start) : .zero) - 1)
                case .earliestPendingUpload:
                    guard remote.isTiered || partition.isUploading else {
                        return OffsetLookup(error: .none)
                    }
                    return ifReadable(max(log.uploadedEndOffset, start))
                case .largestTimestamp: found = try await findNewest()
                case .time(let timestamp):
                    found = try await find(timestamp, from: start)
                }
                for segment in log.segments { partition.checkIndexes(of: segment) }
                guard let found, found.offset < end() else { return OffsetLookup(error: .none) }
                if found.offset >= log.visibleStartOffset {
                    return result(found.offset, timestamp: found.timestamp)
                }
            } catch let error as ObjectStoreError {
                guard clock.monotonic < deadline else {
                    return OffsetLookup(error: .requestTimedOut)
                }
                // Only the deletion or replacement of an extent explains a missing object.
                guard error.reason == .notFound, !log.remote.extents.starts(with: remote.extents)
                else { return OffsetLookup(error: reader.remote.cannotRead(partition, error)) }
            } catch {
                guard
                    log.visibleStartOffset > start || log.isOfReplacedSegment(error)
                        || log.remote.isTiered && log.localStartOffset > localStart
                else {
                    return OffsetLookup(error: reader.cannotRead(partition, from: start, error))
                }
            }
            // Retention or a rewrite overtook the search, so repeat it on the remaining log.
        }
    }

    private func find(_ timestamp: Int64, from offset: Offset) async throws -> TimeLookup.Found? {
        var next: Offset? = offset
        while let start = next.map({ max($0, log.visibleStartOffset) }) {
            // Checked in each round, because local retention continues during the search.
            if log.isOnlyRemote(start) {
                let remote = try reader.remote.lookup(in: log, from: start, until: deadline)
                next = remote.end
                if let found = try await remote.lookup.first(atOrAfter: timestamp) { return found }
                continue
            }
            let lookup = log.lookUp(timestamp: timestamp, from: start)
            guard !lookup.isEmpty else { return nil }
            let found = try await coldReader.run { Result { try lookup.perform() } }.get()
            if let found { return found }
            next = lookup.continuation
        }
        return nil
    }

    /// The first record with the largest timestamp.
    private func findNewest() async throws -> TimeLookup.Found? {
        let local = try await findNewestLocal()
        // Search the bucket second, so that it covers segments that were dropped meanwhile.
        guard log.isOnlyRemote(log.visibleStartOffset) else { return local }
        return try await reader.remote.lookup(
            in: log,
            from: log.visibleStartOffset,
            until: deadline
        )
        .lookup
        .newest(or: local)
    }

    private func findNewestLocal() async throws -> TimeLookup.Found? {
        func first(_ timestamp: Int64) async throws -> TimeLookup.Found? {
            let start = log.remote.isTiered ? log.localStartOffset : log.visibleStartOffset
            return try await find(timestamp, from: start)
        }
        guard let stated = log.maxTimestamp?.timestamp else { return nil }
        if let found = try await first(stated) { return found }
        // The record with that timestamp is deleted.
        let lookup = log.lookUpLargestTimestamp()
        let largest = try await coldReader.run { Result { try lookup.perform() } }.get()
        return largest < 0 ? nil : try await first(largest)
    }
}
