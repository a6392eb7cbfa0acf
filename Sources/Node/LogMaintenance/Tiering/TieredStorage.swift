import ClusterMetadata
import KafkaProtocol
import LogStorage
import ObjectStorage
import Partitions
import Platform

/// Tiered storage as the produces and fetches of one shard see it.
final class TieredStorage: RemoteStorage {
    /// A segment holds at most so many uploads: a snapshot carries the segments that are not wholly
    /// in the bucket.
    private static let uploadsPerSegment = 4
    private static let uploadsBehind = AppendError(
        .kafkaStorageError,
        "\(UploadError.diskAlmostFull)"
    )

    private let storage: NodeObjectStorage
    private let headroom: DiskHeadroom
    private let rewriter: ExtentRewriter

    init(_ storage: NodeObjectStorage, headroom: DiskHeadroom, rewriter: ExtentRewriter) {
        self.storage = storage
        self.headroom = headroom
        self.rewriter = rewriter
    }

    var bucket: Bucket { storage.bucket }
    var reader: RemoteReader { storage.reader }
    var appendRefusal: AppendError? { headroom.isUsedUp ? Self.uploadsBehind : nil }

    func objectMayBeLost(_ object: ObjectName) {
        if !rewriter.lost.contains(object) { rewriter.replaceLost([object]) }
    }

    /// Segments roll early enough for the local limits.
    func configure(_ log: inout LogConfiguration, for tiering: TopicTiering) {
        let store = storage.settings
        log.localRetention = LogConfiguration.LocalRetention(
            bytes: tiering.localBytes,
            milliseconds: tiering.localMilliseconds
        )
        guard !log.isCompacted else { return }
        log.segmentBytes = min(log.segmentBytes, Self.uploadsPerSegment * store.uploadBytes)
        if tiering.localBytes >= 0 {
            let smallest = min(store.uploadBytes, store.blockBytes)
            log.segmentBytes = min(log.segmentBytes, max(smallest, Int(tiering.localBytes / 4)))
        }
        if tiering.localMilliseconds >= 0 {
            let shortest = store.uploadIntervalMilliseconds
            log.segmentMilliseconds = min(
                log.segmentMilliseconds,
                max(shortest, tiering.localMilliseconds)
            )
        }
    }
}
