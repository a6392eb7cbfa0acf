import Bytes
import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogStorage
import Platform

/// A reading of both clocks, in milliseconds: due times outlive a leader, and locks do not.
struct Moment {
    var wall: Int64
    var monotonic: Int64
}

/// The leader's decisions for one share group in one partition; no clock and no I/O.
///
/// It reads the log in order, from the committed ``ShareProgress`` on. Acquiring changes only this
/// memory. Every other change of a record is a ``ShareUpdate``, and takes effect once it is committed.
struct ShareQueue {
    /// How many records may be unsettled beside the locked ones before reading pauses.
    static let maxWaitingRecords = 20_000

    var configuration: ShareGroupConfiguration
    private(set) var window = RecordWindow()
    private var cache = BatchCache()
    /// Every unsettled record below it is in the window, or withheld.
    private var cursor: Int64
    private var updates: [ShareUpdate] = []
    /// No lock ends, and no delay, before these times.
    private var earliest = Moment(wall: .max, monotonic: .max)
    /// Records below it cannot be read again.
    private var logStart: Int64 = 0
    /// Records below it are not delivered, though the log may still hide them.
    private(set) var visibleStart: Int64 = 0
    /// The hidden records that are unsettled and not in the window; they expire once they are gone.
    private(set) var withheld: [Range<Int64>] = []

    init(_ progress: ShareProgress, _ configuration: ShareGroupConfiguration) {
        self.configuration = configuration
        cursor = progress.start
    }

    var byteCount: Int { window.count * RecordWindow.bytesPerRecord + cache.byteCount }

    var hasUpdates: Bool { !updates.isEmpty }

    var fields: RecordIndex.Fields {
        RecordIndex.Fields(
            key: configuration.ordersByKey,
            dueHeader: configuration.deliveryTimeHeader?.wireBytes
        )
    }

    /// Whether the records in the window were read as this configuration would read them.
    func isValid(under other: ShareGroupConfiguration) -> Bool {
        other.readsCommitted == configuration.readsCommitted
            && other.ordersByKey == configuration.ordersByKey
            && other.deliveryDelayMs == configuration.deliveryDelayMs
            && other.deliveryTimeHeader == configuration.deliveryTimeHeader
    }

    // MARK: Reading the log

    /// The offset of the oldest deliverable record, if its batch must be read again.
    mutating func offsetToReread() -> Int64? {
        guard let first = window.firstDeliverable() else { return nil }
        return cache.place(of: window[first].offset) == nil ? window[first].offset : nil
    }

    /// Where to go on reading; `nil` at the log's `end`, and while the window is almost full.
    func offsetToRead(_ progress: ShareProgress, before end: Int64, windowLimit: Int) -> Int64? {
        let offset = progress.firstUnsettled(from: cursor)
        return offset < end && window.count < windowLimit - windowLimit / 16 ? offset : nil
    }

    /// Takes in a read that began at ``offsetToReread()`` or ``offsetToRead(_:before:windowLimit:)``.
    mutating func admit(
        _ excerpt: LogExcerpt,
        _ progress: ShareProgress,
        windowLimit: Int,
        cacheLimit: Int,
        now: Moment
    ) {
        // Compaction may have removed records since they were first read.
        for place in window.places(of: excerpt.offsets) where isWaiting(place) {
            let offset = window[place].offset
            if excerpt.batches(in: offset..<offset + 1).first?.hasRecord(at: offset) != true {
                CoverageMark.shareRecordCompacted.hit()
                propose(.skipped, for: place)
            }
        }
        if cursor < excerpt.offsets.upperBound {
            let unread = max(cursor, excerpt.offsets.lowerBound)..<excerpt.offsets.upperBound
            let isComplete = progress.unsettled(in: unread).allSatisfy {
                admit($0, from: excerpt, windowLimit: windowLimit, now: now.wall)
            }
            if isComplete { cursor = unread.upperBound }
        }
        cache.insert(excerpt.batches.filter { window.hasRecord(in: $0.offsets) }, limit: cacheLimit)
    }

    /// - Returns: False if the window has filled before the range's end.
    private mutating func admit(
        _ range: ShareUpdate,
        from excerpt: LogExcerpt,
        windowLimit: Int,
        now: Int64
    ) -> Bool {
        cursor = range.offsets.lowerBound
        func add(_ offset: Int64, key: UInt32?, due: Int64) -> Bool {
            // The window ascends, whatever the batches claim.
            guard offset >= cursor else { return true }
            guard window.count < windowLimit else { return false }
            skip(to: offset, in: range)
            cursor = offset + 1
            guard case .released(let deliveries, let retry) = range.outcome else {
                window.append(offset: offset, key: key, deliveries: 0, .archiving)
                return true
            }
            #if CHRONIK_PLANT
            if deliveries > 0, PlantedMistake.inForce == .keyOrderNotRebuilt {
                let waiting = self.phase(due: max(due, retry), now: now)
                window.append(offset: offset, key: nil, deliveries: deliveries, waiting)
                return true
            }
            if deliveries > 0, PlantedMistake.inForce == .backoffForgotten {
                window.append(offset: offset, key: key, deliveries: deliveries, .available)
                return true
            }
            #endif
            let phase = phase(due: max(due, retry), now: now)
            window.append(offset: offset, key: key, deliveries: deliveries, phase)
            return true
        }
        for data in excerpt.batches(in: range.offsets) {
            let delay = configuration.deliveryDelayMs
            let due = delay > 0 ? min(data.batch.maxTimestamp, .max - delay) + delay : 0
            let isComplete =
                data.index?.entries(in: range.offsets).allSatisfy {
                    add($0.offset, key: $0.key, due: max(due, $0.due))
                }
                ?? data.offsets.clamped(to: range.offsets).allSatisfy {
                    add($0, key: nil, due: due)
                }
            guard isComplete else { return false }
        }
        skip(to: range.offsets.upperBound, in: range)
        return true
    }

    /// Settles the offsets up to the next record; dead letters are owed even without their records.
    private mutating func skip(to end: Int64, in range: ShareUpdate) {
        guard cursor < end else { return }
        if case .released = range.outcome { note(ShareUpdate(cursor..<end, .skipped)) }
        cursor = end
    }

    /// Gives up what the log no longer has; a locked record can still be acknowledged.
    mutating func expire(before start: Int64, _ progress: ShareProgress) {
        guard start > logStart else { return }
        logStart = start
        for offsets in withheld where offsets.lowerBound < start {
            note(ShareUpdate(offsets.clamped(to: 0..<start), .expired))
        }
        withheld = withheld.filter { $0.upperBound > start }.map {
            $0.clamped(to: start..<Int64.max)
        }
        for place in window.places(of: 0..<start) where isWaiting(place) {
            CoverageMark.shareRecordsExpired.hit()
            propose(.expired, for: place)
        }
        guard cursor < start else { return }
        for range in progress.unsettled(in: cursor..<start) {
            if case .released = range.outcome { note(ShareUpdate(range.offsets, .expired)) }
        }
        cursor = start
    }

    /// Passes over what the log hides, as ``expire(before:_:)`` would, but commits nothing.
    mutating func withhold(before start: Int64, _ progress: ShareProgress) {
        guard start > visibleStart else { return }
        visibleStart = start
        for place in window.places(of: 0..<start) where isWaiting(place) { withhold(place) }
        window.compact()
        guard cursor < start else { return }
        for range in progress.unsettled(in: cursor..<start) {
            if case .released = range.outcome { withhold(range.offsets) }
        }
        cursor = start
    }

    private mutating func withhold(_ place: Int) {
        withhold(window[place].offset..<window[place].offset + 1)
        window.settle(place)
    }

    private mutating func withhold(_ offsets: Range<Int64>) {
        guard let last = withheld.last, last.upperBound == offsets.lowerBound else {
            return withheld.append(offsets)
        }
        withheld[withheld.count - 1] = last.lowerBound..<offsets.upperBound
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
        now: Moment
    ) -> Delivery {
        var delivery = Delivery()
        guard var next = window.firstDeliverable() else { return delivery }
        // Records that have failed often are delivered only with their like.
        let size = limits.isUntouched ? groupSize(at: next, limits) : .max
        let deadline = now.monotonic + configuration.lockDurationMs
        while !limits.isUsedUp, let first = window.firstDeliverable(from: next) {
            let most = min(
                configuration.maxRecordLocks - window.lockedCount,
                size - delivery.recordCount,
                limits.isStrict ? limits.records : .max
            )
            guard most > 0, let batch = cache.place(of: window[first].offset) else { break }
            let places = first..<window.places(of: cache.offsets(at: batch)).upperBound
            next = places.upperBound
            let chosen = runs(in: places, atMost: most) {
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
                for place in run {
                    window.lock(place, for: owner, until: deadline)
                    delivery.add(window[place])
                }
            }
            delivery.batches.append(bytes)
            limits.take(records: delivery.recordCount - before, bytes: bytes.count)
            earliest.monotonic = min(earliest.monotonic, deadline)
        }
        for range in delivery.acquired {
            window.setDeliverySize(delivery.recordCount, of: range.offsets)
        }
        if size < .max, delivery.recordCount > 0 { limits.useUp() }
        return delivery
    }

    private func groupSize(at place: Int, _ limits: DeliveryLimits) -> Int {
        limits.groupSize(of: window[place], limit: configuration.deliveryLimit)
    }

    /// The first places that are chosen, as runs of adjacent ones.
    private func runs(in places: Range<Int>, atMost: Int, _ isChosen: (Int) -> Bool) -> [Range<Int>]
    {
        var runs: [Range<Int>] = []
        var left = atMost
        for place in places where isChosen(place) {
            if let last = runs.last, last.upperBound == place,
                window[place].offset == window[place - 1].offset + 1
            {
                runs[runs.count - 1] = last.lowerBound..<place + 1
            } else {
                runs.append(place..<place + 1)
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
        now: Moment
    ) throws(ShareError) {
        for acknowledgement in acknowledgements {
            let held = window.places(of: acknowledgement.offsets).count { isLocked($0, by: owner) }
            guard acknowledgement.kind == .gap || Int64(held) == acknowledgement.offsets.length
            else { throw .notAcquired }
            guard acknowledgement.kind != .renew || configuration.allowsRenewal else {
                throw ShareError(.invalidRecordState, "share.renew.acknowledge.enable is false")
            }
        }
        for acknowledgement in acknowledgements {
            for place in window.places(of: acknowledgement.offsets) where isLocked(place, by: owner)
            {
                switch acknowledgement.kind {
                case .gap: propose(.skipped, for: place)
                case .accept: propose(.accepted, for: place)
                case .release: release(place, backingOffFrom: now.wall)
                case .reject:
                    propose(.archiving(deliveries: window[place].deliveries, .rejected), for: place)
                case .renew:
                    let deadline = now.monotonic + configuration.lockDurationMs
                    window.set(place, to: .locked(owner: owner, until: deadline))
                    earliest.monotonic = min(earliest.monotonic, deadline)
                }
            }
        }
    }

    /// The member's session has ended: others get its records without a back-off.
    mutating func releaseAll(of owner: UInt32) {
        guard window.lockedCount > 0 else { return }
        for place in window.places where isLocked(place, by: owner) {
            release(place, backingOffFrom: nil)
        }
    }

    /// Milliseconds until ``advance(to:)`` may have something to do.
    func timeout(from now: Moment) -> Int64? {
        let lock = window.lockedCount > 0 ? earliest.monotonic - now.monotonic : nil
        let delay = window.delayedCount > 0 ? earliest.wall - max(0, now.wall) : nil
        return lock.map { min($0, delay ?? .max) } ?? delay
    }

    /// Ends the locks and delays whose time is over.
    mutating func advance(to now: Moment) {
        guard now.wall >= earliest.wall || now.monotonic > earliest.monotonic else { return }
        earliest = Moment(wall: .max, monotonic: .max)
        for place in window.places {
            switch window[place].phase {
            case .delayed(let due): window.set(place, to: phase(due: due, now: now.wall))
            case .locked(_, let deadline) where deadline < now.monotonic:
                CoverageMark.shareLockExpired.hit()
                release(place, backingOffFrom: now.wall)
            case .locked(_, let deadline): earliest.monotonic = min(earliest.monotonic, deadline)
            case .available, .committing, .archiving, .settled: break
            }
        }
    }

    private mutating func release(_ place: Int, backingOffFrom now: Int64?) {
        let deliveries = window[place].deliveries
        guard deliveries < configuration.deliveryLimit else {
            return propose(.archiving(deliveries: deliveries, .exhausted), for: place)
        }
        var due: Int64 = 0
        if let now, configuration.retryBackoffMs > 0 {
            let doubled = configuration.retryBackoffMs << min(deliveries - 1, 30)
            // The clock's reading is rounded down.
            due = now + 1 + min(doubled, configuration.retryBackoffMaxMs)
        }
        propose(.released(deliveries: deliveries, due: due), for: place)
    }

    // MARK: Updates

    /// What is to be proposed, ascending and without overlap.
    mutating func takeUpdates() -> [ShareUpdate] {
        defer { updates = [] }
        let sorted = updates.sorted { $0.offsets.lowerBound < $1.offsets.lowerBound }
        for (update, next) in zip(sorted, sorted.dropFirst()) {
            precondition(
                update.offsets.upperBound <= next.offsets.lowerBound,
                "\(update) overlaps \(next)"
            )
        }
        return sorted
    }

    /// Takes in committed updates: its own, and those that settle dead letters.
    mutating func committed(_ updates: [ShareUpdate], now: Moment) {
        guard let first = updates.first, let last = updates.last else { return }
        for update in updates {
            for place in window.places(of: update.offsets) where window[place].phase != .settled {
                switch update.outcome {
                case .released where window[place].offset < logStart: propose(.expired, for: place)
                case .released where window[place].offset < visibleStart: withhold(place)
                case .released(_, let due): window.set(place, to: phase(due: due, now: now.wall))
                case .archiving: window.set(place, to: .archiving)
                case .accepted, .skipped, .expired, .discarded, .deadLettered: window.settle(place)
                }
            }
        }
        window.compact()
        cache.removeSettled(in: first.offsets.lowerBound..<last.offsets.upperBound, of: window)
    }

    private mutating func propose(_ outcome: ShareUpdate.Outcome, for place: Int) {
        window.set(place, to: .committing)
        note(ShareUpdate(window[place].offset..<window[place].offset + 1, outcome))
    }

    private mutating func note(_ update: ShareUpdate) {
        guard let last = updates.last, last.offsets.upperBound == update.offsets.lowerBound,
            last.outcome == update.outcome
        else { return updates.append(update) }
        updates[updates.count - 1].offsets = last.offsets.lowerBound..<update.offsets.upperBound
    }

    private mutating func phase(due: Int64, now: Int64) -> RecordWindow.Phase {
        guard due > max(0, now) else { return .available }
        earliest.wall = min(earliest.wall, due)
        return .delayed(until: due)
    }

    private func isLocked(_ place: Int, by owner: UInt32) -> Bool {
        if case .locked(owner, _) = window[place].phase { true } else { false }
    }

    private func isWaiting(_ place: Int) -> Bool {
        switch window[place].phase {
        case .available, .delayed: true
        case .locked, .committing, .archiving, .settled: false
        }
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
