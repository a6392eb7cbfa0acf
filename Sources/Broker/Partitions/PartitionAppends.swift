import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform
import RaftRuntime
import WriteAheadLog

/// A batch on its way into a partition.
struct AppendItem: Sendable {
    let partition: TopicPartition
    let groupID: UInt64
    let batch: RecordBatch
}

extension PartitionShard {
    /// Appends batches in their order; returns once all are where `point` says.
    func append(
        _ items: [AppendItem],
        until point: AppendPoint = .committed,
        timeoutMilliseconds: Int32
    ) async -> [AppendResult] {
        await withUnsafeContinuation { continuation in
            append(items, until: point, timeoutMilliseconds: timeoutMilliseconds) {
                continuation.resume(returning: $0)
            }
        }
    }

    /// Appends batches in their order, and calls `done` once all are where `point` says.
    ///
    /// `done` is called on this loop, and before this returns if there is nothing to wait for.
    func append(
        _ items: [AppendItem],
        until point: AppendPoint,
        timeoutMilliseconds: Int32,
        done: @escaping @Sendable ([AppendResult]) -> Void
    ) {
        let deadline =
            loop.clock.monotonicNanoseconds + .milliseconds(Int64(max(0, timeoutMilliseconds)))
        let wait = ProduceWait(count: items.count, deadline: deadline)
        for (slot, item) in items.enumerated() {
            guard let partition = partition(item.partition, of: item.groupID) else {
                wait.settle(slot, AppendResult(error: .notLeaderOrFollower))
                continue
            }
            // Who does not lead says so, and where to go: there may be room.
            if partition.leaderEpoch != nil, let problem = refusal(to: partition) {
                partition.log.producers.refuse(item.batch)
                wait.settle(slot, problem.result)
                continue
            }
            partition.append(
                item.batch,
                // The limit is for producers, which do not write to the broker's own topics.
                maxBytes: partition.isInternal ? .max : partition.configuration.maxMessageBytes,
                until: point,
                to: wait,
                slot: slot
            )
        }
        wait.whenDone { done(self.resultsWithLeaders($0, items)) }
    }

    /// Tells those who came to the wrong node where to go.
    private func resultsWithLeaders(
        _ results: [AppendResult],
        _ items: [AppendItem]
    ) -> [AppendResult] {
        guard results.contains(where: { $0.error == .notLeaderOrFollower }) else { return results }
        var results = results
        for slot in results.indices where results[slot].error == .notLeaderOrFollower {
            results[slot].leader =
                partition(items[slot].partition, of: items[slot].groupID)?.knownLeader
        }
        return results
    }

    /// Why nothing may be appended now; what is appended must have room in the log and later in
    /// segments.
    private func refusal(to partition: Partition) -> AppendProblem? {
        let wal = environment.wal
        if partition.replica.usesReserve { return wal.isFull ? Self.diskFull : nil }
        if wal.isShort { return Self.diskFull }
        // The broker's own records are few.
        if partition.isInternal { return wal.isFarOverLimit ? Self.overLimit : nil }
        if flusher.isDiskFull { return Self.diskFull }
        if partition.replica.cannotRelease,
            partition.log.unflushedBytes >= SegmentFlusher.flushBytes
        {
            return AppendProblem(
                .kafkaStorageError,
                "the partition's segments cannot be written"
            )
        }
        return wal.isPastLimit ? Self.overLimit : nil
    }

    private static let diskFull = AppendProblem(.kafkaStorageError, "the disk is full")
    /// That passes, and some clients give a batch up for an error of the disk.
    private static let overLimit = AppendProblem(
        .requestTimedOut,
        "the write-ahead log is at its limit"
    )
}
