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
    /// An empty log becomes that of a recovery point.
    case restore(PartitionManifest)
    case share(ShareCommand)
    /// With a promotion the producers of the link's source are forgotten.
    case mirror(section: ByteSlice, isPromoted: Bool)
    case restored(epoch: Int32)
}
