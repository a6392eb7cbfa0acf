import KafkaProtocol
import LogStorage

/// The size and traffic of one replica.
package struct ReplicaStatistics: Sendable, Equatable {
    /// `nil` unless the replica serves as the leader.
    package var leaderEpoch: LeaderEpoch?
    package var startOffset: Offset
    package var endOffset: Offset
    /// The bytes of batches on the node's disk, in segments or still in the WAL, including those
    /// that are kept for undo.
    package var localBytes: Int64
    /// The bytes of batches in the object store, likewise.
    package var remoteBytes: Int64
    /// An estimate of the bytes that wait for their upload.
    package var pendingBytes: Int64 = 0
    /// The traffic since the replica started; only a leader counts produces, and followers may
    /// serve fetches.
    package var traffic: Traffic
    /// Whether each offset is known to hold a record; markers, compaction and gaps leave some without.
    package var isDense = false

    package init(
        leaderEpoch: LeaderEpoch? = nil,
        startOffset: Offset,
        endOffset: Offset,
        localBytes: Int64,
        remoteBytes: Int64,
        pendingBytes: Int64 = 0,
        traffic: Traffic
    ) {
        self.leaderEpoch = leaderEpoch
        self.startOffset = startOffset
        self.endOffset = endOffset
        self.localBytes = localBytes
        self.remoteBytes = remoteBytes
        self.pendingBytes = pendingBytes
        self.traffic = traffic
    }
}

extension ReplicaStatistics {
    /// Call it on the partition's loop.
    package init(_ partition: Partition) {
        leaderEpoch = partition.hasFailed ? nil : partition.leaderEpoch
        startOffset = partition.log.visibleStartOffset
        endOffset = partition.log.logEndOffset
        localBytes = Int64(partition.log.byteCount)
        remoteBytes = Int64(partition.log.remote.byteCount)
        if partition.isUploading {
            pendingBytes = Int64(
                partition.log.estimatedBytes(from: partition.log.uploadedEndOffset)
            )
        }
        traffic = partition.traffic.current
    }
}
