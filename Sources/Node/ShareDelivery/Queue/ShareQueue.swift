import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform

/// The leader's decisions for one share group in one partition; no clock and no I/O.
///
/// It reads the log from the committed ``ShareProgress`` on. Acquiring changes only this memory.
/// Every other change of a record is a ``ShareUpdate``, and takes effect once it is committed.
struct ShareQueue {
    /// Milliseconds by which the clock may step back before the waits are checked again.
    private static let maxUnnoticedStep: Milliseconds = 250

    var configuration: ShareGroupConfiguration {
        didSet {
            if configuration.retryBackoffMaxMs < oldValue.retryBackoffMaxMs { isReviewDue = true }
        }
    }
    var limits: QueueLimits
    private(set) var window = RecordWindow()
    private(set) var reader: QueueReader
    private var cache = BatchCache()
    private var updates = PendingUpdates()
    /// Records below it cannot be read again.
    private var logStart: Offset = 0
    /// Records below it are not delivered, though the log may still hide them.
    private(set) var visibleStart: Offset = 0
    /// The cluster clock's greatest lead over the monotonic one since the last review.
    private var clockLead = Int64.min
    /// Whether waits may have come to outlast their maximum.
    private var isReviewDue = false

    init(_ progress: ShareProgress, _ configuration: ShareGroupConfiguration, _ limits: QueueLimits)
    {
        self.configuration = configuration
        self.limits = limits
        reader = QueueReader(start: progress.start)
    }

    var byteCount: Int {
        window.count * RecordWindow.bytesPerRecord + cache.byteCount + reader.byteCount
    }

    var hasUpdates: Bool { !updates.isEmpty }

    private var rules: WaitRules { WaitRules(configuration, corrects: limits.defers) }

    /// Whether the records in the window were read as this configuration would read them.
    func isValid(under other: ShareGroupConfiguration) -> Bool {
        other.readsCommitted == configuration.readsCommitted
            && other.ordersByKey == configuration.ordersByKey
            && other.deliveryDelayMs == configuration.deliveryDelayMs
            && other.deliveryTimeHeader == configuration.deliveryTimeHeader
    }

    func waiting(_ progress: ShareProgress, now: ClockReading) -> WaitingRecords {
        WaitingRecords(
            window: window,
            deferred: reader.deferred,
            progress: progress,
            rules: rules,
            now: now.clusterTime
        )
    }

    // MARK: Reading the log

    /// The offset of the oldest deliverable record, if its batch must be read again.
    private mutating func offsetToReread() -> Offset? {
        guard let first = window.firstDeliverable() else { return nil }
        return cache.index(of: window[first].offset) == nil ? window[first].offset : nil
    }

    /// The offsets to read, below the log's `end`; `nil` if no read would help.
    mutating func nextRead(
        _ progress: ShareProgress,
        end: Offset,
        now: ClockReading
    ) -> Range<Offset>? {
        // The limits may have shrunk.
        evictIfOverLimit()
        if !limits.isIdle, let offset = offsetToReread() {
            CoverageMark.shareBatchReread.hit()
            return offset..<reader.cursor
        }
        return reader.nextRead(progress, window, limits, end: end, now: now.clusterTime)
    }

    /// Takes in a read of ``nextRead(_:end:now:)``, from a log that is compacted below `compactedEnd`.
    mutating func admit(
        _ excerpt: LogExcerpt,
        _ progress: ShareProgress,
        compactedEnd: Offset,
        now: ClockReading
    ) {
        followClock(now)
        let compacted = min(progress.compactedBefore, compactedEnd)..<compactedEnd
        // Compaction may have removed records since they were first read.
        for index in window.indices(of: excerpt.offsets) where window[index].isIdle {
            let offset = window[index].offset
            if excerpt.batches(in: offset..<offset + 1).first?.hasRecord(at: offset) != true {
                CoverageMark.shareRecordCompacted.hit()
                propose(compacted.contains(offset) ? .expired : .skipped, for: index)
            }
        }
        let input = QueueReader.Input(
            progress: progress,
            rules: rules,
            limits: limits,
            compacted: compacted,
            ordersByKey: configuration.ordersByKey,
            now: now.clusterTime
        )
        let shown = excerpt.offsets.clamped(to: max(logStart, visibleStart)..<Offset.max)
        reader.admit(excerpt, in: shown, input, to: &window, &updates)
        evictIfOverLimit()
        guard !limits.isIdle else { return }
        cache.insert(
            excerpt.batches.filter { window.hasRecord(in: $0.offsets) },
            bufferBytes: excerpt.byteCount,
            limit: limits.cacheBytes
        )
    }

    private mutating func evictIfOverLimit() {
        guard limits.defers, window.waitingCount > limits.waiting * 7 / 8 else { return }
        reader.evict(from: &window, downTo: limits.waiting / 2)
    }

    /// Gives up the records that the log no longer has; a locked record can still be acknowledged.
    mutating func expire(before start: Offset, _ progress: ShareProgress) {
        guard start > logStart else { return }
        var lost = (logStart..<start).clamped(to: progress.start..<Offset.max)
        logStart = start
        for index in window.indices(of: 0..<start) where window[index].isIdle {
            CoverageMark.shareRecordsExpired.hit()
            propose(.expired, for: index)
        }
        // Dead letters are owed even without their records.
        let owed = progress.ranges.archiving(in: lost, limit: .max).map(\.offsets)
        for kept in owed + [lost.upperBound..<lost.upperBound] {
            for gap in window.gaps(in: lost.lowerBound..<kept.lowerBound)
            where progress.firstUnsettled(from: gap.lowerBound) < gap.upperBound {
                updates.add(gap, .expired)
            }
            lost = kept.upperBound..<lost.upperBound
        }
        reader.pass(to: start, progress, ordersByKey: configuration.ordersByKey)
    }

    /// Skips the records that the log hides, as ``expire(before:_:)`` would, but commits nothing.
    ///
    /// One whose dead letter is owed gives up its key, since that letter waits for the end of the act.
    mutating func withhold(before start: Offset, _ progress: ShareProgress) {
        guard start > visibleStart else { return }
        visibleStart = start
        for index in window.indices(of: 0..<start)
        where window[index].isIdle || window[index].phase == .archiving && isHidden(index) {
            remove(index)
        }
        window.tidy()
        reader.pass(to: start, progress, ordersByKey: configuration.ordersByKey)
    }

    /// Archives the records below `offset` instead of delivering them; a locked one once its lock ends.
    mutating func archiveOverdue(before offset: Offset) {
        guard offset != reader.overdueBefore else { return }
        reader.setOverdue(before: offset)
        for index in window.indices(of: 0..<offset) where window[index].isIdle {
            propose(.archiving(deliveries: window[index].deliveries, .expired), for: index)
        }
    }

    mutating func dropBatches() { cache = BatchCache() }

    // MARK: Acquiring

    /// Whether a fetch that has nothing yet would get a record.
    mutating func canDeliver() -> Bool {
        window.lockedCount < configuration.maxRecordLocks && window.deliverableCount > 0
            && offsetToReread() == nil
    }

    /// Locks the oldest deliverable records, and only those whose bytes are sent.
    mutating func acquire(
        for owner: UInt32,
        _ limits: inout DeliveryLimits,
        now: ClockReading
    ) -> Delivery {
        var delivery = Delivery()
        guard var next = window.firstDeliverable() else { return delivery }
        // Records that have failed often are delivered only with others of the same group size.
        let size = limits.isUntouched ? groupSize(at: next, limits) : .max
        let deadline = now.monotonic + configuration.lockDurationMs
        var locked: [Range<Int>] = []
        let lockedBefore = window.lockedCount
        while !limits.isUsedUp, let first = window.firstDeliverable(from: next) {
            let most = min(
                configuration.maxRecordLocks - window.lockedCount,
                size - delivery.recordCount,
                limits.isStrict ? limits.records : .max
            )
            guard most > 0, let batch = cache.index(of: window[first].offset) else { break }
            let indices = first..<window.index(of: cache.offsets(at: batch).upperBound, from: first)
            next = indices.upperBound
            let chosen = runs(in: indices, atMost: most) {
                window[$0].isDeliverable && groupSize(at: $0, limits) == size
            }
            guard !chosen.isEmpty else { continue }
            let offsets = chosen.map {
                window[$0.lowerBound].offset..<window[$0.upperBound - 1].offset + 1
            }
            let bytes = cache.bytes(at: batch, for: offsets)
            guard bytes.count <= limits.bytes || limits.isUntouched else { break }
            let before = delivery.recordCount
            for run in chosen {
                for index in run {
                    window.lock(index, for: owner, until: deadline)
                    delivery.add(window[index])
                }
            }
            delivery.batches.append(bytes)
            limits.take(records: delivery.recordCount - before, bytes: bytes.count)
            locked += chosen
        }
        precondition(
            window.lockedCount == lockedBefore + delivery.recordCount,
            "\(delivery.recordCount) records are delivered with \(window.lockedCount - lockedBefore) locks"
        )
        for run in locked { window.setDeliverySize(delivery.recordCount, of: run) }
        if size < .max, delivery.recordCount > 0 { limits.useUp() }
        return delivery
    }

    private func groupSize(at index: Int, _ limits: DeliveryLimits) -> Int {
        limits.groupSize(of: window[index], limit: configuration.deliveryLimit)
    }

    /// The first places that are chosen, as runs of adjacent ones.
    private func runs(
        in indices: Range<Int>,
        atMost: Int,
        _ isChosen: (Int) -> Bool
    ) -> [Range<Int>] {
        var runs: [Range<Int>] = []
        var left = atMost
        for index in indices where isChosen(index) {
            if let last = runs.last, last.upperBound == index,
                window[index].offset == window[index - 1].offset + 1
            {
                runs[runs.count - 1] = last.lowerBound..<index + 1
            } else {
                runs.append(index..<index + 1)
            }
            left -= 1
            if left == 0 { break }
        }
        return runs
    }

    // MARK: Ending locks

    /// Takes all of a member's acknowledgements or none; they ascend and do not overlap.
    mutating func acknowledge(
        _ acknowledgements: [Acknowledgement],
        by owner: UInt32,
        now: ClockReading
    ) throws(ShareError) {
        let found = window.indices(of: acknowledgements.lazy.map(\.offsets))
        for (acknowledgement, indices) in zip(acknowledgements, found) {
            let held = indices.count { isLocked($0, by: owner) }
            guard acknowledgement.kind == .gap || Int64(held) == acknowledgement.offsets.length
            else { throw .notAcquired }
            guard acknowledgement.kind == .renew else { continue }
            guard configuration.allowsRenewal else {
                throw ShareError(.invalidRecordState, "share.renew.acknowledge.enable is false")
            }
            guard acknowledgement.offsets.lowerBound >= reader.overdueBefore else { throw .overdue }
        }
        for (acknowledgement, indices) in zip(acknowledgements, found) {
            for index in indices where isLocked(index, by: owner) {
                switch acknowledgement.kind {
                case .gap: propose(.skipped, for: index)
                case .accept: propose(.accepted, for: index)
                case .release: release(index, backingOffFrom: now.clusterTime)
                case .reject:
                    propose(.archiving(deliveries: window[index].deliveries, .rejected), for: index)
                case .renew:
                    let deadline = now.monotonic + configuration.lockDurationMs
                    window.set(index, to: .locked(owner: owner, until: deadline))
                }
            }
        }
    }

    /// The member's session has ended: others get its records without a back-off.
    mutating func releaseAll(of owner: UInt32) {
        guard window.lockedCount > 0 else { return }
        for index in window.indices where isLocked(index, by: owner) {
            release(index, backingOffFrom: nil)
        }
    }

    /// Milliseconds until ``advance(to:)`` may have something to do, or a deferred record is due.
    func timeout(from now: ClockReading) -> Milliseconds? {
        let time = max(0, now.clusterTime)
        guard window.waitingCount > 0 || !reader.deferred.isEmpty else {
            return window.lockedCount > 0 ? window.earliest.monotonic - now.monotonic : nil
        }
        // A span that is due already waits for space in the window, not for a time.
        let span = reader.deferred.earliestDue > time ? reader.deferred.earliestDue : .max
        let lock = window.lockedCount > 0 ? window.earliest.monotonic - now.monotonic : .max
        return isReviewDue ? 0 : min(lock, min(window.earliest.clusterTime, span) - time)
    }

    /// Ends the locks and delays whose time is over.
    mutating func advance(to now: ClockReading) {
        followClock(now)
        for index in window.advance(to: now) {
            CoverageMark.shareLockExpired.hit()
            release(index, backingOffFrom: now.clusterTime)
        }
    }

    /// After a step back, the waiting records are read again, which corrects their due times.
    private mutating func followClock(_ now: ClockReading) {
        let lead = now.clusterTime.rawValue - now.monotonic.rawValue
        clockLead = max(clockLead, lead)
        if lead < clockLead - Self.maxUnnoticedStep.rawValue {
            clockLead = lead
            if configuration.deliveryDelayMs > 0 || configuration.retryBackoffMs > 0 {
                isReviewDue = true
            }
        }
        guard isReviewDue else { return }
        guard limits.defers else { return isReviewDue = false }
        reader.evict(from: &window, downTo: 0)
        reader.review()
        // A record stays while an update of a later record of its key is in flight.
        isReviewDue = window.waitingCount > 0
    }

    private mutating func release(_ index: Int, backingOffFrom now: ClusterTime?) {
        let deliveries = window[index].deliveries
        guard deliveries < configuration.deliveryLimit else {
            return propose(.archiving(deliveries: deliveries, .exhausted), for: index)
        }
        let due = now.map { rules.endOfBackoff(after: deliveries, now: $0) } ?? 0
        propose(.released(deliveries: deliveries, due: due), for: index)
    }

    // MARK: Updates

    /// Returns the updates to propose, ascending and without overlap.
    mutating func takeUpdates() -> [ShareUpdate] { updates.take() }

    /// Takes in committed updates: its own, and those that settle dead letters.
    mutating func committed(_ updates: [ShareUpdate], now: ClockReading) {
        guard let first = updates.first, let last = updates.last else { return }
        for (update, indices) in zip(updates, window.indices(of: updates.lazy.map(\.offsets))) {
            for index in indices where !window[index].isGone {
                switch update.outcome {
                case .released(_, let due): released(index, until: due, now: now.clusterTime)
                case .archiving where isHidden(index): remove(index)
                // Below feature level 4 the window bounds the committed ranges.
                case .archiving where window[index].key != .unordered || !limits.defers:
                    window.set(index, to: .archiving)
                case .archiving, .accepted, .skipped, .expired, .discarded, .deadLettered:
                    remove(index)
                }
            }
        }
        window.tidy()
        cache.removeSettled(in: first.offsets.lowerBound..<last.offsets.upperBound, of: window)
        evictIfOverLimit()
        followClock(now)
    }

    private mutating func released(_ index: Int, until due: ClusterTime, now: ClusterTime) {
        let (offset, deliveries) = (window[index].offset, window[index].deliveries)
        if offset < logStart {
            propose(.expired, for: index)
        } else if offset < visibleStart {
            remove(index)
        } else if offset < reader.overdueBefore {
            propose(.archiving(deliveries: deliveries, .expired), for: index)
        } else if deliveries > 0,
            let due = rules.wait(deliveries: deliveries, committed: due, now: now).corrected
        {
            propose(.released(deliveries: deliveries, due: due), for: index)
        } else {
            window.set(index, to: .init(due: due, now: now))
        }
    }

    private mutating func remove(_ index: Int) {
        if window.remove(index) { reader.keyEnded(window[index].key) }
    }

    private mutating func propose(_ outcome: ShareUpdate.Outcome, for index: Int) {
        window.set(index, to: .committing)
        updates.add(window[index].offset..<window[index].offset + 1, outcome)
    }

    private func isHidden(_ index: Int) -> Bool {
        window[index].offset >= logStart && window[index].offset < visibleStart
    }

    private func isLocked(_ index: Int, by owner: UInt32) -> Bool {
        if case .locked(owner, _) = window[index].phase { true } else { false }
    }
}

extension Delivery {
    fileprivate mutating func add(_ record: RecordWindow.Record) {
        recordCount += 1
        let end = record.offset + 1
        guard let last = acquired.last, last.offsets.upperBound == record.offset,
            last.deliveries == record.deliveries
        else {
            return acquired.append(
                .init(offsets: record.offset..<end, deliveries: record.deliveries)
            )
        }
        acquired[acquired.count - 1].offsets = last.offsets.lowerBound..<end
    }
}
