import Bytes
import KafkaProtocol

/// A command in the write-ahead log that a repair must carry into the checkpoint.
///
/// Objects that an upload has replaced are collected, so an older list of extents is not safe.
package enum LogChange: Sendable {
    case deleteRecords(before: Offset)
    case hiding(HidingCommand)
    case uploaded(UploadCommand)
    case endTiering(logStart: Offset)
    /// Restores an empty log from a recovery point.
    case restore(PartitionManifest)
    /// The entry of a ``FeatureCommand``.
    case feature(ByteSlice)
    case restored(epoch: LeaderEpoch)
}
