import ClusterMetadata
import Coordinators
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// Supplies a ``ShareQueue`` with excerpts of its partition's log, and with its limits.
struct QueueSource {
    private static let readBytes = 1 << 20
    private static let cacheBytes = 8 << 20
    /// The smallest read, cache and window, which remain under memory pressure.
    private static let leastBytes = 64 << 10
    private static let leastRecords = 128
    /// For all groups of a partition, whose checkpoint holds their ranges.
    private static let maxCommittedBytes = 8 << 20

    let partition: Partition
    let context: ShareContext

    private var isShortOfMemory: Bool {
        context.memory.isFull || partition.log.shares.byteCount > Self.maxCommittedBytes
    }

    private var isLevel4: Bool { context.localNode.published.read { $0.featureLevel >= .level4 } }

    /// Compaction may have removed records below this offset; 0 while a group's start does not
    /// record that.
    var compactedEnd: Offset { isLevel4 ? CompactionState(partition.log.sections).upTo : 0 }

    func end(for configuration: ShareGroupConfiguration) -> Offset {
        let log = partition.log
        return configuration.readsCommitted ? log.lastStableOffset : log.logEndOffset
    }

    /// `stateBytes` and `keyBytes` are the sizes of the group's committed ranges and of its
    /// deferred keys.
    func limits(
        for configuration: ShareGroupConfiguration,
        stateBytes: Int = 0,
        keyBytes: Int = 0,
        isIdle: Bool = false
    ) -> QueueLimits {
        let isShort = isShortOfMemory
        let waiting = min(
            context.waitingRecords,
            isShort ? Self.leastRecords / 2 : .max
        )
        return QueueLimits(
            records: isShort ? Self.leastRecords : configuration.maxRecordLocks + waiting,
            waiting: waiting,
            deliverable: configuration.maxRecordLocks,
            cacheBytes: isShort ? Self.leastBytes : Self.cacheBytes,
            defers: isLevel4,
            isIdle: isIdle,
            mayCountKeys: keyBytes < 4 * Self.leastBytes
                || !context.memory.isFull && keyBytes < context.memory.limit / 4 * 3,
            mayGrowState: !isShort
                || stateBytes < min(context.memory.limit / 16, Self.maxCommittedBytes / 4)
        )
    }

    /// The first of `offsets`, indexed for the group; `nil` if nothing can be read now.
    func read(
        _ offsets: Range<Offset>,
        for configuration: ShareGroupConfiguration
    ) async throws(ShareError) -> LogExcerpt? {
        var maxBytes = isShortOfMemory ? Self.leastBytes : Self.readBytes
        let isBounded = offsets.upperBound < end(for: configuration)
        if isBounded, offsets.lowerBound >= partition.log.logStartOffset {
            maxBytes = min(maxBytes, Self.leastBytes + partition.log.estimatedBytes(of: offsets))
        }
        let found = try await context.read(
            partition,
            from: offsets.lowerBound,
            maxBytes: maxBytes,
            committed: configuration.readsCommitted
        )
        guard var excerpt = found else { return nil }
        if isBounded { excerpt.end(at: offsets.upperBound) }
        let fields = RecordIndex.Fields(configuration)
        guard excerpt.needsIndex(for: fields) else { return excerpt }
        return await context.codecWorker.run { [excerpt] decoder in
            var indexed = excerpt
            indexed.index(fields, with: decoder)
            return indexed
        }
    }
}
