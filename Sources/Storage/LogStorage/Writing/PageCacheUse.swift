import KafkaProtocol
import Platform

/// What a write to a segment does with the page cache.
enum PageCacheUse: Equatable {
    case bypass
    /// The bytes are dropped after their sync. Filling new pages costs more than reusing them.
    case passThrough
    /// The bytes stay until the kernel needs the memory, for consumers that lag.
    case keep
}

/// Decides from a log's reads whether its new bytes will be read back from the segments.
///
/// Reads only raise a flag, so that they need no clock; the next write notes the time.
struct BacklogReaders {
    /// A consumer that keeps up has read within this time before a write.
    private static let followingTime: Milliseconds = 1_000
    /// A consumer that is less than this time behind is about to catch up.
    ///
    /// Filling new pages for it would take the processor time that it needs for that.
    private static let leastLag: Milliseconds = 2_000
    /// A consumer that has read older bytes from the segments lags for this long.
    private static let laggingTime: Milliseconds = 120_000

    private var hasRead = false
    private var hasReadSegments = false
    private var readAt: ClusterTime?
    private var segmentsReadAt: ClusterTime?
    /// The log's end at a recent write; it becomes `oldEnd` once it is `leastLag` old.
    private var recentEnd: (offset: Offset, at: ClusterTime)?
    /// The records below this offset are at least `leastLag` old.
    private var oldEnd = Offset(0)

    mutating func noteRead() { hasRead = true }

    mutating func noteSegmentRead(at offset: Offset) {
        if recentEnd == nil || offset < oldEnd { hasReadSegments = true }
    }

    /// Whether a consumer lags, or none reads a log that `servesConsumers`.
    mutating func areExpected(servesConsumers: Bool, logEnd: Offset, now: ClusterTime) -> Bool {
        let recent = recentEnd ?? (logEnd, now)
        recentEnd = recent
        if abs(now - recent.at) >= Self.leastLag {
            (oldEnd, recentEnd) = (recent.offset, (logEnd, now))
        }
        if hasRead { readAt = now }
        if hasReadSegments { segmentsReadAt = now }
        (hasRead, hasReadSegments) = (false, false)
        if let segmentsReadAt, abs(now - segmentsReadAt) < Self.laggingTime { return true }
        return servesConsumers && readAt.map { abs(now - $0) < Self.followingTime } != true
    }
}

extension PartitionLog {
    /// Whether the next write leaves its bytes in the page cache.
    ///
    /// After a failure it must not: the cache may call pages clean that the disk does not have.
    func keepsInPageCache(servesConsumers: Bool, now: ClusterTime) -> Bool {
        backlogReaders.areExpected(servesConsumers: servesConsumers, logEnd: logEndOffset, now: now)
            && !writers.hasFailed && directory.place.disk?.mayKeepInPageCache == true
    }
}
