import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import Partitions
import Raft
import RaftRuntime

extension RemoteExtent {
    /// Proposes that the extent, read in `term`, is in the bucket.
    ///
    /// An extent that `isEvacuated` is also taken by a tiered log that has stopped uploading.
    ///
    /// - Returns: False, without calling `completion`, if this replica no longer uploads in that term.
    func propose(
        to partition: Partition,
        in term: LeaderEpoch,
        isEvacuated: Bool = false,
        completion: @escaping (Result<ByteSlice, RaftError>) -> Void
    ) -> Bool {
        let (log, replica) = (partition.log, partition.replica)
        guard Self.isWritable(by: partition, evacuating: isEvacuated),
            replica.takesProposals(in: term.term)
        else {
            return false
        }
        // The command moves the start of every replica.
        guard partition.startRefusal == nil, log.remote.isTiered || !log.lacksPrefix else {
            return false
        }
        // Records that only this replica has dropped because of its full disk are still kept for an
        // act.
        let hasDropped = log.hidden.droppedBefore >= log.logStartOffset
        let tieredStart = hasDropped ? log.remote.start ?? .zero : log.logStartOffset
        let command = UploadCommand(
            term: term,
            logStart: log.remote.isTiered ? tieredStart : log.localStartOffset,
            extents: [self]
        )
        replica.propose(RaftPayload(PartitionCommand.uploaded(command).encoded()), completion)
        return true
    }

    /// Whether the partition's leader may put extents into the bucket.
    ///
    /// A log that has stopped uploading, or whose end of tiering can still be undone, must not keep the
    /// purged records of another topic there.
    static func isWritable(by partition: Partition, evacuating: Bool) -> Bool {
        partition.isUploading || evacuating && partition.log.remote.isTiered
    }
}
