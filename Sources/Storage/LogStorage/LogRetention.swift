import KafkaProtocol
import Platform

/// Decides what one replica's log drops, and remembers when the log was seen to grow.
///
/// | log | a replica drops | the log's start |
/// |---|---|---|
/// | not tiered | segments by `retention.*` | follows its segments |
/// | tiered | uploaded segments by `local.retention.*`, and those below the start | moves by the leader's command |
///
/// The unflushed batches count as one segment: they expire together, and are flushed when a segment
/// of their age would be closed. Otherwise new records would keep old ones in memory forever.
///
/// No limit moves the start past the ``hold``. The local copies of uploaded records are not held.
struct LogRetention {
    enum Check { case all, withoutExpiry }

    struct Decision {
        /// How many of the oldest segments are dropped.
        var drop: Int
        var logStart: Offset
        /// Whether the batches in memory should become a segment.
        var flushes: Bool
        /// Whether to seal the newest segment because it has only hidden records, whose removal new
        /// records must not delay.
        var sealsNewest = false
    }

    /// A check that is due once the newest segment is not held.
    ///
    /// Either an earlier check had to spare that segment, or an upload or a flush has made a check
    /// worthwhile.
    var deferred: Check?
    /// When retention first saw the current unflushed batches.
    var unflushedSince: ClusterTime?
    var segmentGrowth = LastGrowth()
    private var logGrowth = LastGrowth()
    /// Where local retention has last cut a tiered log, under which limits, and when.
    private var localCut: (end: Offset, limits: LogConfiguration.LocalRetention, time: ClusterTime)?
    /// See ``PartitionLog/holdRetention(_:)``.
    fileprivate var hold: (Offset) -> Offset = { _ in Offset(.max) }

    mutating func decide(for log: PartitionLog, now: ClusterTime, _ check: Check) -> Decision {
        let isTiered = log.remote.isTiered
        let limits = isTiered ? Self.localLimits(of: log) : Self.limits(of: log, check)
        if log.unflushedBytes > 0, unflushedSince == nil { unflushedSince = now }
        let due = segmentsToDrop(of: log, before: Self.neededFrom(in: log), limits, now: now)
        let kept = isTiered ? Self.firstNotUploaded(in: log) : hold(log.logStartOffset)
        var drop = min(due, log.segments.firstPosition { $0.nextOffset > kept })
        let isDeferred = log.isNewestHeld && drop == log.segments.count
        if isDeferred { drop = max(0, drop - 1) }
        deferred = isDeferred ? check : nil
        logGrowth.observe(log.logEndOffset, at: now)
        let isOld = abs(now - (unflushedSince ?? now)) > limits.segmentMilliseconds
        let seals =
            drop < log.segments.count && log.segments.last?.size != 0
            && log.visibleStartOffset >= log.flushedOffset && !log.hidden.entries.isEmpty
        guard isTiered else {
            let gone = isDeferred ? drop : due
            let start = start(of: log, from: log.logStartOffset, without: gone, limits, now: now)
            return Decision(
                drop: drop,
                logStart: min(start, kept),
                flushes: isOld,
                sealsNewest: seals
            )
        }
        if drop > 0, case let end = log.segments[drop - 1].nextOffset,
            end > Self.neededFrom(in: log), let local = Self.localRetention(of: log)
        {
            localCut = (end, local, now)
        }
        let isOverLimit = limits.retentionBytes >= 0 && log.byteCount > limits.retentionBytes
        let isFull = isOverLimit && log.unflushedBytes >= limits.segmentBytes
        return Decision(
            drop: drop,
            logStart: log.logStartOffset,
            flushes: isOld || isFull,
            sealsNewest: seals
        )
    }

    /// The offset below which these local limits have dropped the segments; zero if none is known.
    ///
    /// Extents date their records less exactly than segments, so a replica could otherwise download
    /// and drop the same records again and again.
    func droppedBefore(under limits: LogConfiguration.LocalRetention, now: ClusterTime) -> Offset {
        func isRaised(_ old: Int64, to new: Int64) -> Bool { old >= 0 && (new < 0 || new > old) }
        guard let cut = localCut, cut.time <= now, !isRaised(cut.limits.bytes, to: limits.bytes),
            !isRaised(cut.limits.milliseconds.rawValue, to: limits.milliseconds.rawValue)
        else { return .zero }
        return cut.end
    }

    /// The log start that `retention.*` gives a tiered log.
    mutating func tieredStart(of log: PartitionLog, now: ClusterTime, _ check: Check) -> Offset {
        start(of: log, from: log.logStartOffset, Self.limits(of: log, check), now: now)
    }

    /// Whether no record of a log that is not tiered is to be kept.
    mutating func removesAll(of log: PartitionLog, now: ClusterTime, _ check: Check) -> Bool {
        let limits = Self.limits(of: log, check)
        return start(of: log, from: log.logStartOffset, limits, now: now) >= log.logEndOffset
    }

    /// The log start that the limits and the hold give a log whose records below `first` are
    /// deleted.
    mutating func start(
        of log: PartitionLog,
        from first: Offset,
        _ limits: LogConfiguration,
        now: ClusterTime
    ) -> Offset {
        let start = unheldStart(of: log, from: first, limits, now: now)
        return start > first ? min(start, hold(first)) : start
    }

    /// The log start without the hold; records that are both local and remote count once, by their
    /// segments.
    mutating func unheldStart(
        of log: PartitionLog,
        from first: Offset,
        _ limits: LogConfiguration,
        now: ClusterTime
    ) -> Offset {
        let localStart = log.localStartOffset
        let remoteOnly = log.remote.extents(from: first)
            .prefix { $0.offsets.lowerBound < localStart && first < localStart }
        // A partly local extent counts as 0 bytes, so that retention never deletes too much.
        func size(_ extent: RemoteExtent) -> Int {
            extent.offsets.upperBound <= localStart ? extent.byteCount : 0
        }
        var left = remoteOnly.reduce(log.byteCount) { $0 + size($1) }
        for extent in remoteOnly {
            left -= size(extent)
            let isNewest = extent.offsets.upperBound >= log.logEndOffset && log.byteCount == 0
            let isTooMuch = !isNewest && limits.retentionBytes >= 0 && left >= limits.retentionBytes
            let written = min(extent.uploaded, now)
            guard
                isTooMuch
                    || Retention.isTooOld(
                        extent.maxTimestamp,
                        lastWritten: written,
                        limits,
                        now: now
                    )
            else { return max(first, extent.offsets.lowerBound) }
        }
        let drop = segmentsToDrop(of: log, before: first, limits, now: now)
        return max(first, start(of: log, from: first, without: drop, limits, now: now))
    }

    /// Hidden records need no local copy where local retention may leave them to the bucket.
    private static func neededFrom(in log: PartitionLog) -> Offset {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .keptRecordsDropped { return log.visibleStartOffset }
        #endif
        return log.remote.isTiered && localRetention(of: log) != nil
            ? log.visibleStartOffset : log.logStartOffset
    }

    fileprivate static func localRetention(of log: PartitionLog) -> LogConfiguration.LocalRetention?
    {
        log.staysWhole || log.remoteStore?.isConfirmed == false
            ? nil : log.configuration.localRetention
    }

    private static func limits(of log: PartitionLog, _ check: Check) -> LogConfiguration {
        var limits = log.configuration
        if check == .withoutExpiry { limits.retentionMilliseconds = -1 }
        // The metadata lags behind the log, so the limits may be outdated; or the act is about to
        // end.
        if log.hidden.entries.last?.act ?? 0 > limits.latestAct {
            (limits.retentionBytes, limits.retentionMilliseconds) = (-1, -1)
        }
        return limits
    }

    /// The local limits, which always expire by age, because a wrong clock cannot make them lose a
    /// record.
    private static func localLimits(of log: PartitionLog) -> LogConfiguration {
        var limits = log.configuration
        let local = localRetention(of: log)
        limits.retentionBytes = local?.bytes ?? -1
        limits.retentionMilliseconds = local?.milliseconds ?? -1
        return limits
    }

    /// The offset below which all records are deleted or in the bucket.
    private static func firstNotUploaded(in log: PartitionLog) -> Offset {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .localDroppedBeforeUpload { return Offset(.max) }
        #endif
        var safe = log.uploadedEndOffset
        if !log.lostObjects.isEmpty {
            let lost = log.remote.extents(from: log.localStartOffset).first { extent in
                extent.content.map { log.lostObjects.contains($0.object) } ?? false
            }
            if let lost { safe = max(lost.offsets.lowerBound, log.logStartOffset) }
        }
        return safe
    }

    private mutating func segmentsToDrop(
        of log: PartitionLog,
        before first: Offset,
        _ limits: LogConfiguration,
        now: ClusterTime
    ) -> Int {
        Retention.segmentsToDrop(
            log.segments,
            logStart: first,
            total: log.byteCount,
            limits,
            lastWritten: log.isFlushing ? now : segmentGrowth.observe(log.flushedOffset, at: now),
            now: now
        )
    }

    /// The first remaining offset after dropping the oldest segments and then any expired unflushed
    /// batches.
    private mutating func start(
        of log: PartitionLog,
        from first: Offset,
        without dropped: Int,
        _ limits: LogConfiguration,
        now: ClusterTime
    ) -> Offset {
        // Records that neither this disk nor the bucket has expire only with those that follow.
        let keepsMissing = dropped == 0 && log.localStartOffset > max(first, log.remote.end)
        if dropped < log.segments.count {
            return keepsMissing ? first : log.segments[dropped].baseOffset
        }
        let newest = log.tail.batchOfMaxTimestamp(from: max(log.flushedOffset, first))
        let written = logGrowth.observe(log.logEndOffset, at: now)
        guard let newest,
            Retention.isTooOld(newest.maxTimestamp, lastWritten: written, limits, now: now)
        else { return keepsMissing ? first : log.flushedOffset }
        return log.logEndOffset
    }
}

/// The store that holds a log's uploads.
package protocol RemoteStoreStatus: AnyObject, Sendable {
    /// False while it may be the wrong store; local retention then deletes nothing.
    var isConfirmed: Bool { get }
}

extension PartitionLog {
    /// Below this offset every record is in the bucket or deleted.
    package var uploadedEndOffset: Offset { max(remote.end, logStartOffset) }

    /// Below this offset records are only in the bucket, or on other replicas.
    package var localStartOffset: Offset {
        max(logStartOffset, segments.first?.baseOffset ?? flushedOffset)
    }

    /// Whether every replica keeps all records on its disk, even uploaded ones, because the cleaner
    /// needs them.
    package var staysWhole: Bool {
        configuration.isCompacted || CompactionState(sections).needsCleaning
    }
}

extension PartitionLog {
    /// Sets the closure that each retention decision asks for the first record to keep, at or after
    /// an offset.
    ///
    /// `hold` is called during that decision, so it must not ask the log about its retention.
    package func holdRetention(_ hold: @escaping (Offset) -> Offset) { retention.hold = hold }

    /// Whether keeping the records below `offset` takes space on this node's disk for long.
    package func needsDisk(before offset: Offset) -> Bool {
        let usesBucket = remote.isTiered && LogRetention.localRetention(of: self) != nil
        return offset > (usesBucket ? uploadedEndOffset : localStartOffset)
    }

    /// The log start that retention gives a tiered log; the leader replicates it.
    package func tieredStart(now: ClusterTime, expires: Bool = true) -> Offset {
        retention.tieredStart(of: self, now: now, expires ? .all : .withoutExpiry)
    }
}
