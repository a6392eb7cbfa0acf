import KafkaProtocol
import Platform

/// Decides when a partition's leader requests compaction, from the topic's settings and its
/// segments.
///
/// All times are in milliseconds.
package struct CompactionPolicy: Sendable, Equatable {
    package var minDirtyRatio: Double
    package var minLag: Milliseconds
    package var maxLag: Milliseconds
    package var deleteRetention: Milliseconds
    /// The age at which the active segment is closed; at most `maxLag`.
    package var segmentAge: Milliseconds

    package init(
        minDirtyRatio: Double,
        minLag: Milliseconds,
        maxLag: Milliseconds,
        deleteRetention: Milliseconds,
        segmentAge: Milliseconds
    ) {
        self.minDirtyRatio = minDirtyRatio
        self.minLag = minLag
        self.maxLag = maxLag
        self.deleteRetention = deleteRetention
        self.segmentAge = segmentAge
    }

    /// Whether a segment is old enough to be closed; a clock that went back closes it too.
    package func isDue(_ segment: Segment, now: ClusterTime) -> Bool {
        abs(now - segment.created) >= segmentAge
    }

    /// How far to compact now; `state.upTo` if the log is not dirty enough.
    ///
    /// - Parameters:
    ///   - segments: The leader's segments.
    ///   - state: The decisions so far.
    ///   - limit: Where the active segment begins or, if that is lower, the last stable offset.
    ///   - now: The leader's time.
    /// - Returns: The `upTo` of the next command.
    package func upTo(
        _ segments: [Segment],
        state: CompactionState,
        limit: Offset,
        now: ClusterTime
    ) -> Offset {
        var (cleanBytes, dirtyBytes) = (0, 0)
        var end = state.upTo
        var isOverdue = false
        for (index, segment) in segments.enumerated() {
            guard segment.nextOffset > state.upTo else {
                cleanBytes += segment.size
                continue
            }
            let next = index + 1 < segments.count ? segments[index + 1] : nil
            let newest = newestTime(of: segment, before: next, now: now)
            guard segment.baseOffset < limit, minLag == 0 || now - newest >= minLag else { break }
            dirtyBytes += segment.size
            end = max(end, min(segment.nextOffset, limit))
            if now - min(segment.created, newest) >= maxLag { isOverdue = true }
        }
        let isDirty = Double(dirtyBytes) > minDirtyRatio * Double(cleanBytes + dirtyBytes)
        return isDirty || isOverdue ? end : state.upTo
    }

    /// Records without a timestamp, or with one in the future, age from when they were written.
    private func newestTime(
        of segment: Segment,
        before next: Segment?,
        now: ClusterTime
    ) -> ClusterTime {
        let stamped = ClusterTime(segment.maxTimestamp)
        if stamped >= 0, stamped <= now { return stamped }
        if let next { return min(next.created, now) }
        return now - segment.created > segmentAge ? segment.created + segmentAge : now
    }

    /// The offset below which tombstones have been kept for `delete.retention.ms`.
    package func dropBefore(state: CompactionState, now: ClusterTime) -> Offset {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .tombstoneDroppedEarly { return state.cleanEverywhere }
        #endif
        return state.horizons.last { now.rawValue &- $0.time.rawValue >= deleteRetention.rawValue }?
            .offset
            ?? state.dropBefore
    }
}
