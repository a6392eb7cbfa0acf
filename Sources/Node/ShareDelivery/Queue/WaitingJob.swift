import KafkaProtocol
import Platform

/// A record that waits, as the console lists it.
package struct WaitingJob: Sendable, Equatable {
    package enum Reason: UInt8, Sendable {
        /// For the group's delay, or the time in its header.
        case delay = 1
        case backoff = 2
        /// For an earlier record of its key.
        case key = 3
    }

    package let offset: Offset
    /// `nil` if it waits only for its key.
    package let due: ClusterTime?
    package let deliveries: Int16
    package let reason: Reason

    package init(offset: Offset, due: ClusterTime?, deliveries: Int16, reason: Reason) {
        self.offset = offset
        self.due = due
        self.deliveries = deliveries
        self.reason = reason
    }
}

/// Counts and lists the records of a queue that wait, in its window or deferred.
struct WaitingRecords {
    let window: RecordWindow
    let deferred: DeferredRanges
    let progress: ShareProgress
    let rules: WaitRules
    let now: ClusterTime

    /// A span that is due counts as ready until it is read again.
    func count(before end: Offset) -> Int64 {
        let later = window.indices(of: end..<Offset.max).count { window[$0].isWaiting }
        return deferred.waitingOffsets(at: now).reduce(Int64(window.waitingCount - later)) {
            let offsets = $1.clamped(to: 0..<end)
            let inWindow = window.indices(of: offsets).count {
                !window[$0].isGone && window[$0].phase != .archiving
            }
            return $0 + max(0, progress.releasedCount(in: offsets) - Int64(inWindow))
        }
    }

    /// No record waits from `offset` up to the result.
    func firstOffset(from offset: Offset) -> Offset? {
        let inWindow = window.indices(of: offset..<Offset.max).first { window[$0].isWaiting }
        let inSpan = deferred.firstOffset(from: offset).map(progress.firstUnsettled)
        return [inWindow.map { window[$0].offset }, inSpan].compactMap { $0 }.min()
    }

    func jobs(in excerpt: LogExcerpt, limit: Int) -> [WaitingJob] {
        var jobs: [WaitingJob] = []
        for range in progress.unsettled(in: excerpt.offsets) where jobs.count < limit {
            guard case .released(let deliveries, let committed) = range.outcome else { continue }
            _ = excerpt.forEachRecord(in: range.offsets) { record in
                let due = rules.wait(
                    deliveries: deliveries,
                    committed: committed,
                    timestamp: record.timestamp,
                    header: record.header,
                    now: now
                ).due
                guard isWaiting(record.offset, due: due) else { return true }
                jobs.append(
                    WaitingJob(
                        offset: record.offset,
                        due: due > now ? due : nil,
                        deliveries: deliveries,
                        reason: due <= now ? .key : deliveries > 0 ? .backoff : .delay
                    )
                )
                return jobs.count < limit
            }
        }
        return jobs
    }

    private func isWaiting(_ offset: Offset, due: ClusterTime) -> Bool {
        let offsets = offset..<offset + 1
        if let index = window.indices(of: offsets).first(where: { !window[$0].isGone }) {
            return window[index].isWaiting
        }
        return deferred.spans(in: offsets).contains { max(due, $0.due) > now }
    }
}
