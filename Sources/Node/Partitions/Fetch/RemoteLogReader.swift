import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Platform

extension PartitionLog {
    /// Whether the record at an offset is in the log, but not on this node's disk.
    func isOnlyRemote(_ offset: Offset) -> Bool {
        offset >= logStartOffset && offset < localStartOffset
    }
}

/// Reads the records that a replica has only in the bucket; used on the shard's loop.
package struct RemoteLogReader: Sendable {
    let loop: EventLoop
    let storage: (any RemoteStorage)?
    let logger: Logger
    let limiter: LogLimiter

    /// Reads bucket-only records from the cache; it never waits for the object store.
    ///
    /// - Returns: `nil` if no records are available yet; then `outcome` has the reason.
    func read(
        _ partition: Partition,
        _ item: ReadItem,
        from offset: Offset,
        within space: ResponseSpace,
        _ charge: RecordsCharge?,
        into outcome: inout ReadOutcome
    ) -> ReadBatches? {
        guard !space.isUsedUp else { return nil }
        guard charge?.pool.isFull != true else {
            outcome.omission = .noMemory
            return nil
        }
        let log = partition.log
        let end = item.isReadCommitted ? log.lastStableOffset : log.logEndOffset
        let fetch = RemoteFetch(
            log.remote.extents(from: offset),
            offsets: offset..<min(end, log.localStartOffset),
            epochs: log.epochs,
            maxBytes: min(item.maxBytes, space.bytes, charge?.pool.share ?? .max),
            minOneBatch: space.mustReturnOne,
            stream: item.groupID,
            waits: item.waits
        )
        do {
            switch try remoteReader(for: log, from: offset).read(fetch) {
            case .records(let found):
                CoverageMark.remoteRead.hit()
                return found
            case .pending(let download):
                CoverageMark.remoteReadDeferred.hit()
                outcome.download = download
            case .failed(let error): outcome.error = cannotRead(partition, error)
            }
        } catch {
            outcome.error = cannotRead(partition, error)
        }
        return nil
    }

    /// Creates a timestamp search over the bucket-only records from `offset` on, and returns their
    /// end offset.
    func lookup(
        in log: PartitionLog,
        from offset: Offset,
        until deadline: MonotonicTime
    ) throws(ObjectStoreError) -> (lookup: RemoteTimeLookup, end: Offset) {
        let reader = try remoteReader(for: log, from: offset)
        let offsets = offset..<min(log.localStartOffset, log.remote.end)
        let extents = log.remote.extents(from: offset).compactMap { $0.clamped(to: offsets) }
        return (RemoteTimeLookup(in: extents, with: reader, until: deadline), offsets.upperBound)
    }

    /// The node's reader, for an offset that is only in the bucket.
    private func remoteReader(
        for log: PartitionLog,
        from offset: Offset
    ) throws(ObjectStoreError) -> RemoteReader {
        guard let storage else {
            throw ObjectStoreError(
                .refused,
                at: "object.store.url",
                "not set on this node; set it to the bucket that the partition was tiered to"
            )
        }
        guard log.remote.extents(from: offset).first?.offsets.contains(offset) == true else {
            throw ObjectStoreError(
                .notFound,
                at: storage.bucket.reader.url,
                "offset \(offset) is neither on this node's disk nor in an object that it knows of"
            )
        }
        return storage.reader
    }

    /// Reports a failed read of the bucket, and returns the client's error, which is retriable.
    ///
    /// A lagging replica may refer to an object that was correctly collected. So only a leader
    /// reports a missing object, after confirming its leadership. The response does not wait for
    /// the confirmation.
    package func cannotRead(_ partition: Partition, _ error: ObjectStoreError) -> ErrorCode {
        CoverageMark.remoteReadFailed.hit()
        guard !partition.isRemoved else { return .notLeaderOrFollower }
        let code: ErrorCode =
            partition.leaderEpoch == nil ? .notLeaderOrFollower : .kafkaStorageError
        // After tiering has ended the store is not to blame; the health names the replica as filling.
        guard partition.log.remote.isTiered else { return code }
        if error.reason != .notFound || error == storage?.reader.failure {
            report(error, reading: partition)
        } else if partition.leaderEpoch != nil {
            Task(executorPreference: loop) {
                if await partition.confirmsLead() { report(error, reading: partition) }
            }
        }
        return code
    }

    private func report(_ error: ObjectStoreError, reading partition: Partition) {
        storage?.reader.report(error)
        if let object = error.object { storage?.objectMayBeLost(object) }
        limiter.limited { suppressed in
            logger.error(
                "a partition's records cannot be read from the object store",
                [
                    "partition": "\(partition.id)", "object": error.location,
                    "error": error.detail, "suppressed": "\(suppressed)",
                ]
            )
        }
    }
}
