import KafkaProtocol
import LogStorage
import Platform

/// Decides what a share group reads from the log, and which records enter its window.
///
/// Each unsettled record below the cursor is in the window, or deferred: it waits for a time or for
/// its key, and is read again then. So waiting records take no memory of their own, and the cursor
/// passes any number of them.
struct QueueReader {
    /// The inputs for processing one read.
    struct Input {
        let progress: ShareProgress
        let rules: WaitRules
        let limits: QueueLimits
        /// Records that are missing here were lost to compaction.
        let compacted: Range<Offset>
        let ordersByKey: Bool
        let now: ClusterTime
    }

    private enum Source: CaseIterable { case dueSpan, search, cursor }

    private enum Decision {
        case admit
        /// Its span is to be read again at this time.
        case deferUntil(ClusterTime)

        static let deferForKey = deferUntil(.max)
    }

    /// A record that is due within this time is kept in memory.
    private static let horizon: Milliseconds = 10_000
    /// Bounds a turn, whatever a batch that cannot be decoded claims.
    private static let maxRecordsPerRead = 2 * RecordIndex.maxEntries

    private(set) var cursor: Offset
    private(set) var deferred = DeferredRanges()
    private var keys = DeferredKeys()
    /// Records below it are archived instead of delivered.
    private(set) var overdueBefore: Offset = 0
    /// The log does not show the records below it.
    private var visibleStart: Offset = 0
    /// The sources take turns, so that none starves another.
    private var turn = 0

    init(start: Offset) { cursor = start }

    var byteCount: Int { deferred.byteCount + keys.byteCount }
    var keyBytes: Int { keys.byteCount }
    var hasUnreadOverdue: Bool { min(cursor, deferred.start) < overdueBefore }

    // MARK: Choosing a read

    /// Returns the offsets that are worth reading now; the read may cover only the first of them.
    mutating func nextRead(
        _ progress: ShareProgress,
        _ window: RecordWindow,
        _ limits: QueueLimits,
        end: Offset,
        now: ClusterTime
    ) -> Range<Offset>? {
        let almost = limits.records - limits.records / 16
        let wantsMore = window.count < almost && window.deliverableCount < limits.deliverable
        guard wantsMore || window.count < 2 * almost && hasUnreadOverdue else { return nil }
        let bound = wantsMore ? Offset.max : overdueBefore
        for _ in Source.allCases {
            turn = (turn + 1) % Source.allCases.count
            switch Source.allCases[turn] {
            case .dueSpan:
                // Each due record may start a search, so those come first when there are many.
                let bound =
                    keys.activeCount < limits.records / 2 ? bound : min(bound, overdueBefore)
                while let offsets = deferred.firstDue(at: now, before: bound) {
                    guard !dropSettled(from: offsets.lowerBound, progress) else { continue }
                    CoverageMark.shareDeferredReread.hit()
                    return offsets
                }
            case .search:
                while let from = keys.nextOffset(before: bound) {
                    guard let first = deferred.firstOffset(from: from) else {
                        keys.endSearches(from: deferred.end)
                        continue
                    }
                    guard first < bound else { break }
                    guard !dropSettled(from: first, progress) else { continue }
                    CoverageMark.shareKeySearched.hit()
                    return first..<deferred.end
                }
            case .cursor:
                let first = progress.firstUnsettled(from: cursor)
                let mayPass = keys.activeCount < 2 * limits.records && !isStalled(progress, limits)
                if first < min(end, bound), mayPass || first < overdueBefore { return first..<end }
            }
        }
        return nil
    }

    /// Whether the cursor stands still because passing waiting records would add to a full state.
    func isStalled(_ progress: ShareProgress, _ limits: QueueLimits) -> Bool {
        guard !limits.mayGrowState, cursor >= progress.frontier else { return false }
        // The letters of hidden records may wait for a day.
        return !deferred.isEmpty || !progress.archiving(from: visibleStart, limit: 1).isEmpty
    }

    /// - Returns: Whether the spans covered settled offsets from `offset` on, and no longer do.
    private mutating func dropSettled(from offset: Offset, _ progress: ShareProgress) -> Bool {
        let first = progress.firstUnsettled(from: offset)
        guard first > offset else { return false }
        deferred.remove(offset..<first)
        if deferred.isEmpty { keys.endSearches(from: 0) }
        return true
    }

    // MARK: Taking in a read

    /// `offsets` are those of the excerpt that the log still shows.
    mutating func admit(
        _ excerpt: LogExcerpt,
        in offsets: Range<Offset>,
        _ input: Input,
        to window: inout RecordWindow,
        _ updates: inout PendingUpdates
    ) {
        keys.beginRead(floor: deferred.end(before: offsets.lowerBound))
        var parts = deferred.spans(in: offsets)
        let unread = offsets.clamped(to: cursor..<Offset.max)
        if !unread.isEmpty { parts.append(.init(offsets: unread, due: .min)) }
        var pass = Pass(index: window.indices(of: offsets).lowerBound)
        var end = offsets.upperBound
        reading: for part in parts {
            pass.isDue = part.due <= input.now
            for range in input.progress.unsettled(in: part.offsets) {
                guard let stop = admit(range, from: excerpt, input, &pass, &window, &updates) else {
                    continue
                }
                end = stop
                break reading
            }
        }
        deferred.remove(offsets.lowerBound..<end)
        deferred.add(pass.spans)
        // A record that has gone may have been the first of its key.
        if input.ordersByKey, let gone = pass.firstGone { deferred.markDue(gone..<Offset.max) }
        if !unread.isEmpty { cursor = max(cursor, end) }
        precondition(
            deferred.end <= cursor,
            "records up to \(deferred.end) are deferred, beyond the cursor \(cursor)"
        )
        keys.endRead(at: end)
        keys.endSearches(from: deferred.end)
        window.tidy()
        if !pass.spans.isEmpty { CoverageMark.shareRecordsDeferred.hit() }
    }

    private struct Pass {
        /// A position in the window; no record before it has the present offset.
        var index: Int
        /// Whether the present part of the log is read for its own sake, and not only by a search.
        var isDue = true
        var recordCount = 0
        var spans: [DeferredRanges.Span] = []
        /// The first deferred offset that no longer has a record.
        var firstGone: Offset?
    }

    /// - Returns: The offset at which the read had to stop.
    private mutating func admit(
        _ range: ShareUpdate,
        from excerpt: LogExcerpt,
        _ input: Input,
        _ pass: inout Pass,
        _ window: inout RecordWindow,
        _ updates: inout PendingUpdates
    ) -> Offset? {
        let isNew = range.offsets.lowerBound >= cursor
        guard case .released(let deliveries, let committed) = range.outcome else {
            guard isNew, input.ordersByKey || !input.limits.defers else { return nil }
            return holdKeys(of: range.offsets, in: excerpt, input.limits, &window)
        }
        var next = range.offsets.lowerBound
        let stop = excerpt.forEachRecord(in: range.offsets) { record in
            if next < record.offset {
                giveUp(next..<record.offset, in: excerpt, input, &pass, window, &updates)
            }
            next = record.offset + 1
            pass.recordCount += 1
            guard pass.recordCount <= Self.maxRecordsPerRead else { return false }
            if isNew {
                guard mayAdvance(to: record.offset, window, input.limits) else { return false }
            } else {
                pass.index = window.index(of: record.offset, from: pass.index)
                if window.indices.contains(pass.index), window[pass.index].offset == record.offset,
                    !window[pass.index].isGone
                {
                    return true
                }
            }
            let job = Job(record, deliveries, committed, isNew: isNew, input, overdueBefore)
            switch decide(job, isDue: pass.isDue, window, input) {
            case .admit: admit(job, now: input.now, &window, &updates)
            case .deferUntil(let due):
                #if CHRONIK_PLANT
                if !isNew, PlantedMistake.inForce == .deferredRecordsForgotten { return true }
                #endif
                pass.spans.add(job.offset, due: due)
                guard isNew, job.key != .unordered else { break }
                if !input.limits.mayCountKeys { keys.stopCounting(from: job.offset) }
                keys.add(job.key, at: job.offset)
            }
            return true
        }
        if stop == nil, next < range.offsets.upperBound {
            giveUp(next..<range.offsets.upperBound, in: excerpt, input, &pass, window, &updates)
        }
        return stop
    }

    /// An unsettled record that is not in the window.
    private struct Job {
        let offset: Offset
        var key: KeyHash
        let deliveries: Int16
        var wait: WaitRules.Wait
        /// It is read for the first time, and so is not deferred yet.
        let isNew: Bool
        let isOverdue: Bool

        @inline(__always)
        init(
            _ record: LogExcerpt.Record,
            _ deliveries: Int16,
            _ committed: ClusterTime,
            isNew: Bool,
            _ input: Input,
            _ overdueBefore: Offset
        ) {
            (offset, key, self.deliveries, self.isNew) = (
                record.offset, record.key, deliveries, isNew
            )
            isOverdue = offset < overdueBefore
            wait = input.rules.wait(
                deliveries: deliveries,
                committed: committed,
                timestamp: record.timestamp,
                header: record.header,
                now: input.now
            )
            #if CHRONIK_PLANT
            if deliveries > 0, PlantedMistake.inForce == .keyOrderNotRebuilt { key = .unordered }
            if deliveries > 0, PlantedMistake.inForce == .backoffForgotten { wait = .init(due: 0) }
            #endif
        }

        /// When the job needs to be in the window: to be delivered, or for an update.
        var wanted: ClusterTime { isOverdue || wait.corrected != nil ? 0 : wait.due }
    }

    private func capacity(at offset: Offset, _ limits: QueueLimits) -> Int {
        offset < overdueBefore ? 2 * limits.records : limits.records
    }

    /// The cursor defers no record while members have enough to do.
    private func mayAdvance(
        to offset: Offset,
        _ window: RecordWindow,
        _ limits: QueueLimits
    ) -> Bool {
        guard window.count < capacity(at: offset, limits) else { return false }
        return window.deliverableCount < limits.deliverable || offset < overdueBefore
            || !limits.isIdle && window.waitingCount < limits.waiting / 2
    }

    private mutating func decide(
        _ job: Job,
        isDue: Bool,
        _ window: RecordWindow,
        _ input: Input
    ) -> Decision {
        let (limits, key, now) = (input.limits, job.key, max(0, input.now))
        guard limits.defers else { return .admit }
        let hasSpace = window.count < capacity(at: job.offset, limits)
        let isSoon = job.wanted <= now + Self.horizon
        let mayWait = hasSpace && isSoon && window.waitingCount < limits.waiting / 2
        let mayLead = mayWait || hasSpace && job.wanted <= now
        guard key != .unordered else { return mayLead ? .admit : .deferUntil(job.wanted) }

        let standing = keys.standing(of: key)
        guard standing != .unknown else { return .deferForKey }
        let candidate =
            standing == nil && isSoon && isDue
            ? keys.firstCandidate(for: key, besides: job.isNew ? nil : job.offset) : nil
        if mayWait, isDue, standing == nil, candidate == nil { return .admit }
        let length = window.chainLength(of: key)
        if length > 0 || standing == .next {
            // A slow key must not take all the space from the others.
            let isShort =
                length < max(2, limits.waiting / 256)
                && window.waitingCount < limits.waiting * 3 / 4
            if mayWait || hasSpace && (length == 0 || job.isOverdue || isShort && isSoon) {
                if length == 0 { keys.setActive(false, for: key) }
                return .admit
            }
            keys.search(for: key, from: job.offset, isActive: length == 0)
            return .deferForKey
        }
        // A due record in a span that is not due is known to follow another one.
        guard isDue else { return job.wait.due > now ? .deferUntil(job.wait.due) : .deferForKey }
        guard let candidate else { return mayLead ? .admit : .deferUntil(job.wanted) }
        guard job.wanted <= now, keys.activeCount < (job.isOverdue ? 4 : 1) * limits.records else {
            return .deferUntil(job.wanted)
        }
        keys.search(for: key, from: min(candidate, job.offset), isActive: true)
        return .deferForKey
    }

    private mutating func admit(
        _ job: Job,
        now: ClusterTime,
        _ window: inout RecordWindow,
        _ updates: inout PendingUpdates
    ) {
        if !job.isNew, job.key != .unordered { keys.remove(job.key, at: job.offset) }
        var phase = RecordWindow.Phase.committing
        let offsets = job.offset..<job.offset + 1
        if job.isOverdue {
            updates.add(offsets, .archiving(deliveries: job.deliveries, .expired))
        } else if let due = job.wait.corrected {
            CoverageMark.shareWaitCorrected.hit()
            updates.add(offsets, .released(deliveries: job.deliveries, due: due))
        } else {
            phase = .init(due: job.wait.due, now: now)
        }
        window.append(offset: job.offset, key: job.key, deliveries: job.deliveries, phase)
    }

    /// Records whose dead letters are owed hold up their keys, unless an earlier record does.
    private func holdKeys(
        of offsets: Range<Offset>,
        in excerpt: LogExcerpt,
        _ limits: QueueLimits,
        _ window: inout RecordWindow
    ) -> Offset? {
        excerpt.forEachRecord(in: offsets) { record in
            guard window.count < capacity(at: record.offset, limits) else { return false }
            if !limits.defers
                || record.key != .unordered
                    && keys.firstCandidate(for: record.key, besides: nil) == nil
            {
                window.append(offset: record.offset, key: record.key, deliveries: 0, .archiving)
            }
            return true
        }
    }

    /// Settles offsets that have no record to deliver.
    private func giveUp(
        _ offsets: Range<Offset>,
        in excerpt: LogExcerpt,
        _ input: Input,
        _ pass: inout Pass,
        _ window: RecordWindow,
        _ updates: inout PendingUpdates
    ) {
        for gap in window.gaps(in: offsets) {
            if gap.lowerBound < cursor { pass.firstGone = pass.firstGone ?? gap.lowerBound }
            for (part, isLost) in excerpt.parts(of: gap, lostWithin: input.compacted) {
                updates.add(part, isLost ? .expired : .skipped)
                if isLost { CoverageMark.shareRecordCompacted.hit() }
            }
        }
    }

    // MARK: Following the window and the log

    /// The window's last record of a key has been settled.
    mutating func keyEnded(_ key: KeyHash) { keys.setActive(true, for: key) }

    /// Defers the newest waiting records, until at most `limit` are left or none can be.
    mutating func evict(from window: inout RecordWindow, downTo limit: Int) {
        var evicted: [(offset: Offset, due: ClusterTime)] = []
        for index in window.indices.reversed() where window.waitingCount > limit {
            let record = window[index]
            guard record.isWaiting, record.isLastOfKey else { continue }
            var due = if case .delayed(let due) = record.phase { due } else { ClusterTime(0) }
            if window.remove(index) {
                keys.endSearch(for: record.key)
            } else if record.key != .unordered {
                keys.search(for: record.key, from: record.offset, isActive: false)
                due = .max
            }
            if record.key != .unordered { keys.add(record.key, at: record.offset) }
            evicted.append((record.offset, due))
        }
        guard !evicted.isEmpty else { return }
        CoverageMark.shareRecordsDeferred.hit()
        deferred.add(evicted.reversed().reduce(into: []) { $0.add($1.offset, due: $1.due) })
        window.tidy()
    }

    /// Has all deferred records read again, as their due times may be wrong.
    mutating func review() { deferred.markDue(0..<Offset.max) }

    mutating func setOverdue(before offset: Offset) {
        deferred.markDue(min(overdueBefore, offset)..<offset)
        overdueBefore = offset
    }

    /// The log no longer shows the records below `start`.
    mutating func pass(to start: Offset, _ progress: ShareProgress, ordersByKey: Bool) {
        cursor = max(cursor, start)
        visibleStart = max(visibleStart, start)
        deferred.remove(0..<progress.start)
        // One of them may have been the first of its key.
        if ordersByKey, deferred.start < start { review() }
        deferred.remove(0..<start)
        keys.endSearches(from: deferred.end)
    }
}
