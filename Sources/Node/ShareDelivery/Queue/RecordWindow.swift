import KafkaProtocol
import LogStorage
import Platform

/// The unsettled records that the leader has in memory for one share group, by ascending offset.
///
///     delayed ─► available ─► locked ─► committing ─► available, delayed, archiving or gone
///
/// The records of one key form a chain, of which only the first can be delivered. Invariants:
///
/// - Offsets ascend, except between ``append(offset:key:deliveries:_:)`` and ``tidy()``.
/// - A record that is gone never changes again.
/// - A chain links exactly the window's records of its key, both ways.
/// - The counters are those of the records, and no deliverable record lies below `deliverableFrom`.
struct RecordWindow {
    enum Phase: Equatable {
        case available
        case delayed(until: ClusterTime)
        case locked(owner: UInt32, until: Uptime)
        /// Its next phase is proposed, and not yet committed.
        case committing
        /// It holds its key until its dead letter is written.
        case archiving
        /// Settled or deferred; it keeps its place until the window is tidied.
        case gone

        init(due: ClusterTime, now: ClusterTime) {
            self = due > max(0, now) ? .delayed(until: due) : .available
        }
    }

    struct Record {
        let offset: Offset
        let key: KeyHash
        fileprivate(set) var phase: Phase
        fileprivate(set) var deliveries: Int16
        /// How many records its last delivery had; 0 if that is not known.
        fileprivate(set) var lastDeliverySize: Int16 = 0
        /// The places of its neighbours in its key's chain, or `noIndex`.
        fileprivate var previous = noIndex
        fileprivate var next = noIndex

        var isGone: Bool { if case .gone = phase { true } else { false } }
        var isLastOfKey: Bool { next == noIndex }

        var isDeliverable: Bool {
            if case .available = phase { previous == noIndex } else { false }
        }

        /// No member holds the record, and no update of it is in flight.
        var isIdle: Bool {
            switch phase {
            case .available, .delayed: true
            case .locked, .committing, .archiving, .gone: false
            }
        }

        /// Whether the record waits for its time or for its key.
        var isWaiting: Bool { isIdle && !isDeliverable }
    }

    /// With its entry in the table of keys, and the array's spare capacity.
    static let bytesPerRecord = 2 * MemoryLayout<Record>.stride
    private static let noIndex: Int32 = -1

    private var records: [Record] = []
    /// The length of the sorted prefix; later records were appended out of order.
    private var sortedCount = 0
    private var chains = KeyChains()
    /// No deliverable record has a lower offset.
    private var deliverableFrom = Offset.max
    /// No lock ends, and no delay, before these times.
    private(set) var earliest = ClockReading(clusterTime: .max, monotonic: .max)
    private(set) var count = 0
    private(set) var deliverableCount = 0
    private(set) var lockedCount = 0
    private(set) var waitingCount = 0

    /// Places stay valid until ``tidy()``.
    subscript(index: Int) -> Record { records[index] }

    var indices: Range<Int> { 0..<sortedCount }

    func indices(of offsets: Range<Offset>) -> Range<Int> {
        let first = records[..<sortedCount].firstPosition { $0.offset >= offsets.lowerBound }
        return first..<index(of: offsets.upperBound, from: first)
    }

    /// The places of each of some ascending ranges.
    func indices(of ranges: some Sequence<Range<Offset>>) -> [Range<Int>] {
        var end = 0
        return ranges.map {
            let first = index(of: $0.lowerBound, from: end)
            end = index(of: $0.upperBound, from: first)
            return first..<end
        }
    }

    /// The first place from `first` on with at least that offset; quick if it is near.
    func index(of offset: Offset, from first: Int) -> Int {
        var (low, step) = (first, 1)
        while low + step < sortedCount, records[low + step].offset < offset {
            low += step
            step *= 2
        }
        var high = min(low + step, sortedCount)
        while low < high {
            let middle = (low + high) / 2
            if records[middle].offset >= offset { high = middle } else { low = middle + 1 }
        }
        return low
    }

    func hasRecord(in offsets: Range<Offset>) -> Bool {
        indices(of: offsets).contains { !records[$0].isGone }
    }

    /// The parts of `offsets` at which the window has no record.
    func gaps(in offsets: Range<Offset>) -> [Range<Offset>] {
        var (gaps, start) = ([Range<Offset>](), offsets.lowerBound)
        for index in indices(of: offsets) where !records[index].isGone {
            if start < records[index].offset { gaps.append(start..<records[index].offset) }
            start = records[index].offset + 1
        }
        if start < offsets.upperBound { gaps.append(start..<offsets.upperBound) }
        return gaps
    }

    /// The records below `offset` that are locked, or whose update is not committed yet.
    func inFlightCount(before offset: Offset) -> Int {
        indices(of: 0..<offset).count {
            switch records[$0].phase {
            case .locked, .committing: true
            case .available, .delayed, .archiving, .gone: false
            }
        }
    }

    func chainLength(of key: KeyHash) -> Int { chains.length(of: key) }

    /// The place of the oldest deliverable record.
    mutating func firstDeliverable() -> Int? {
        guard deliverableCount > 0 else { return nil }
        let start = records.firstPosition { $0.offset >= deliverableFrom }
        guard let index = firstDeliverable(from: start) else {
            preconditionFailure("\(deliverableCount) deliverable, none from \(deliverableFrom) on")
        }
        deliverableFrom = records[index].offset
        return index
    }

    func firstDeliverable(from index: Int) -> Int? {
        guard deliverableCount > 0 else { return nil }
        return records[index...].firstIndex { $0.isDeliverable }
    }

    /// Adds a record after all others of its key; the offsets of one read ascend.
    mutating func append(offset: Offset, key: KeyHash, deliveries: Int16, _ phase: Phase) {
        var record = Record(offset: offset, key: key, phase: phase, deliveries: deliveries)
        let index = Int32(records.count)
        if key != .unordered {
            record.previous = chains.extend(key, to: index)
            if record.previous != Self.noIndex { records[Int(record.previous)].next = index }
        }
        if sortedCount == records.count, offset > records.last?.offset ?? .min { sortedCount += 1 }
        records.append(record)
        tally(record, 1)
    }

    mutating func lock(_ index: Int, for owner: UInt32, until deadline: Uptime) {
        precondition(records[index].isDeliverable, "\(records[index]) is locked for \(owner)")
        change(index) {
            $0.phase = .locked(owner: owner, until: deadline)
            if $0.deliveries < .max { $0.deliveries += 1 }
        }
    }

    /// Notes that some records were part of a delivery of `size` records.
    mutating func setDeliverySize(_ size: Int, of indices: Range<Int>) {
        for index in indices { records[index].lastDeliverySize = Int16(clamping: size) }
    }

    mutating func set(_ index: Int, to phase: Phase) {
        if case .gone = phase { preconditionFailure("\(records[index]) goes within its chain") }
        change(index) { $0.phase = phase }
    }

    /// Takes a record out, which may make the next one of its key deliverable.
    ///
    /// - Returns: Whether it was the only record of a key.
    @discardableResult
    mutating func remove(_ index: Int) -> Bool {
        let record = records[index]
        change(index) { $0.phase = .gone }
        guard record.key != .unordered else { return false }
        if record.previous != Self.noIndex { records[Int(record.previous)].next = record.next }
        if record.next != Self.noIndex {
            change(Int(record.next)) { $0.previous = record.previous }
        }
        return chains.shorten(record.key, at: Int32(index), after: record.previous)
    }

    /// Ends the delays that are over, and returns the places of the expired locks.
    mutating func advance(to now: ClockReading) -> [Int] {
        guard now.clusterTime >= earliest.clusterTime || now.monotonic > earliest.monotonic else {
            return []
        }
        earliest = ClockReading(clusterTime: .max, monotonic: .max)
        var expired: [Int] = []
        for index in indices {
            switch records[index].phase {
            case .delayed(let due): set(index, to: Phase(due: due, now: now.clusterTime))
            case .locked(_, let deadline) where deadline < now.monotonic: expired.append(index)
            case .locked(_, let deadline): earliest.monotonic = min(earliest.monotonic, deadline)
            case .available, .committing, .archiving, .gone: break
            }
        }
        return expired
    }

    /// Restores the order, and frees the places of gone records once they are the greater part.
    mutating func tidy() {
        guard sortedCount < records.count || count < records.count - count else { return }
        var kept: [Record] = []
        kept.reserveCapacity(count)
        var moved = [Int32](repeating: Self.noIndex, count: records.count)
        var (left, right) = (0, sortedCount)
        while left < sortedCount || right < records.count {
            let takesLeft =
                right == records.count
                || left < sortedCount && records[left].offset <= records[right].offset
            let index = takesLeft ? left : right
            if takesLeft { left += 1 } else { right += 1 }
            guard !records[index].isGone else { continue }
            let before = kept.last?.offset ?? .min
            precondition(records[index].offset > before, "\(records[index]) follows \(before)")
            moved[index] = Int32(kept.count)
            kept.append(records[index])
        }
        precondition(kept.count == count, "\(kept.count) records are counted as \(count)")
        (records, sortedCount) = (kept, count)
        kept = []
        chains.follow(moved)
        guard chains.count > 0 else { return }
        func move(_ index: inout Int32) { if index != Self.noIndex { index = moved[Int(index)] } }
        for index in records.indices {
            move(&records[index].previous)
            move(&records[index].next)
        }
    }

    @inline(__always)
    private mutating func change(_ index: Int, _ body: (inout Record) -> Void) {
        precondition(!records[index].isGone, "\(records[index]) changes again")
        tally(records[index], -1)
        body(&records[index])
        tally(records[index], 1)
        precondition(
            min(deliverableCount, lockedCount, waitingCount) >= 0
                && deliverableCount + lockedCount + waitingCount <= count,
            "\(deliverableCount) deliverable, \(lockedCount) locked, \(waitingCount) waiting of \(count)"
        )
    }

    @inline(__always)
    private mutating func tally(_ record: Record, _ step: Int) {
        switch record.phase {
        case .gone: return
        case .locked(_, let deadline):
            lockedCount += step
            if step > 0 { earliest.monotonic = min(earliest.monotonic, deadline) }
        case .delayed(let due):
            waitingCount += step
            if step > 0 { earliest.clusterTime = min(earliest.clusterTime, due) }
        case .available where record.previous == Self.noIndex:
            deliverableCount += step
            if step > 0 { deliverableFrom = min(deliverableFrom, record.offset) }
        case .available: waitingCount += step
        case .committing, .archiving: break
        }
        count += step
    }
}
