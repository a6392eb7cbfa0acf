import LogStorage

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
        /// Until this time, in milliseconds since 1970.
        case delayed(until: Int64)
        /// Until this time of the monotonic clock, in milliseconds.
        case locked(owner: UInt32, until: Int64)
        /// Its next phase is proposed, and not yet committed.
        case committing
        /// It holds its key until its dead letter is written.
        case archiving
        /// Settled or deferred; it keeps its place until the window is tidied.
        case gone

        init(due: Int64, now: Int64) {
            self = due > max(0, now) ? .delayed(until: due) : .available
        }
    }

    struct Record {
        let offset: Int64
        let key: KeyHash
        fileprivate(set) var phase: Phase
        fileprivate(set) var deliveries: Int16
        /// How many records its last delivery had; 0 if that is not known.
        fileprivate(set) var lastDeliverySize: Int16 = 0
        /// The places of its neighbours in its key's chain, or `noPlace`.
        fileprivate var previous = noPlace
        fileprivate var next = noPlace

        var isGone: Bool { if case .gone = phase { true } else { false } }
        var isLastOfKey: Bool { next == noPlace }

        var isDeliverable: Bool {
            if case .available = phase { previous == noPlace } else { false }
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
    private static let noPlace: Int32 = -1

    private var records: [Record] = []
    /// The length of the sorted prefix; later records were appended out of order.
    private var sortedCount = 0
    private var chains = KeyChains()
    /// No deliverable record has a lower offset.
    private var deliverableFrom = Int64.max
    /// No lock ends, and no delay, before these times.
    private(set) var earliest = ClockReading(wall: .max, monotonic: .max)
    private(set) var count = 0
    private(set) var deliverableCount = 0
    private(set) var lockedCount = 0
    private(set) var waitingCount = 0

    /// Places stay valid until ``tidy()``.
    subscript(place: Int) -> Record { records[place] }

    var places: Range<Int> { 0..<sortedCount }

    func places(of offsets: Range<Int64>) -> Range<Int> {
        let first = records[..<sortedCount].firstPlace { $0.offset >= offsets.lowerBound }
        return first..<place(of: offsets.upperBound, from: first)
    }

    /// The places of each of some ascending ranges.
    func places(of ranges: some Sequence<Range<Int64>>) -> [Range<Int>] {
        var end = 0
        return ranges.map {
            let first = place(of: $0.lowerBound, from: end)
            end = place(of: $0.upperBound, from: first)
            return first..<end
        }
    }

    /// The first place from `first` on with at least that offset; quick if it is near.
    func place(of offset: Int64, from first: Int) -> Int {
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

    func hasRecord(in offsets: Range<Int64>) -> Bool {
        places(of: offsets).contains { !records[$0].isGone }
    }

    /// The parts of `offsets` at which the window has no record.
    func gaps(in offsets: Range<Int64>) -> [Range<Int64>] {
        var (gaps, start) = ([Range<Int64>](), offsets.lowerBound)
        for place in places(of: offsets) where !records[place].isGone {
            if start < records[place].offset { gaps.append(start..<records[place].offset) }
            start = records[place].offset + 1
        }
        if start < offsets.upperBound { gaps.append(start..<offsets.upperBound) }
        return gaps
    }

    /// The records below `offset` that are locked, or whose update is not committed yet.
    func inFlightCount(before offset: Int64) -> Int {
        places(of: 0..<offset).count {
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
        let start = records.firstPlace { $0.offset >= deliverableFrom }
        guard let place = firstDeliverable(from: start) else {
            preconditionFailure("\(deliverableCount) deliverable, none from \(deliverableFrom) on")
        }
        deliverableFrom = records[place].offset
        return place
    }

    func firstDeliverable(from place: Int) -> Int? {
        guard deliverableCount > 0 else { return nil }
        return records[place...].firstIndex { $0.isDeliverable }
    }

    /// Adds a record after all others of its key; the offsets of one read ascend.
    mutating func append(offset: Int64, key: KeyHash, deliveries: Int16, _ phase: Phase) {
        var record = Record(offset: offset, key: key, phase: phase, deliveries: deliveries)
        let place = Int32(records.count)
        if key != .unordered {
            record.previous = chains.extend(key, to: place)
            if record.previous != Self.noPlace { records[Int(record.previous)].next = place }
        }
        if sortedCount == records.count, offset > records.last?.offset ?? .min { sortedCount += 1 }
        records.append(record)
        tally(record, 1)
    }

    mutating func lock(_ place: Int, for owner: UInt32, until deadline: Int64) {
        precondition(records[place].isDeliverable, "\(records[place]) is locked for \(owner)")
        change(place) {
            $0.phase = .locked(owner: owner, until: deadline)
            if $0.deliveries < .max { $0.deliveries += 1 }
        }
    }

    /// Notes that some records were part of a delivery of `size` records.
    mutating func setDeliverySize(_ size: Int, of places: Range<Int>) {
        for place in places { records[place].lastDeliverySize = Int16(clamping: size) }
    }

    mutating func set(_ place: Int, to phase: Phase) {
        if case .gone = phase { preconditionFailure("\(records[place]) goes within its chain") }
        change(place) { $0.phase = phase }
    }

    /// Takes a record out, which may make the next one of its key deliverable.
    ///
    /// - Returns: Whether it was the only record of a key.
    @discardableResult
    mutating func remove(_ place: Int) -> Bool {
        let record = records[place]
        change(place) { $0.phase = .gone }
        guard record.key != .unordered else { return false }
        if record.previous != Self.noPlace { records[Int(record.previous)].next = record.next }
        if record.next != Self.noPlace {
            change(Int(record.next)) { $0.previous = record.previous }
        }
        return chains.shorten(record.key, at: Int32(place), after: record.previous)
    }

    /// Ends the delays that are over, and returns the places of the expired locks.
    mutating func advance(to now: ClockReading) -> [Int] {
        guard now.wall >= earliest.wall || now.monotonic > earliest.monotonic else { return [] }
        earliest = ClockReading(wall: .max, monotonic: .max)
        var expired: [Int] = []
        for place in places {
            switch records[place].phase {
            case .delayed(let due): set(place, to: Phase(due: due, now: now.wall))
            case .locked(_, let deadline) where deadline < now.monotonic: expired.append(place)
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
        var moved = [Int32](repeating: Self.noPlace, count: records.count)
        var (left, right) = (0, sortedCount)
        while left < sortedCount || right < records.count {
            let takesLeft =
                right == records.count
                || left < sortedCount && records[left].offset <= records[right].offset
            let place = takesLeft ? left : right
            if takesLeft { left += 1 } else { right += 1 }
            guard !records[place].isGone else { continue }
            let before = kept.last?.offset ?? .min
            precondition(records[place].offset > before, "\(records[place]) follows \(before)")
            moved[place] = Int32(kept.count)
            kept.append(records[place])
        }
        precondition(kept.count == count, "\(kept.count) records are counted as \(count)")
        (records, sortedCount) = (kept, count)
        kept = []
        chains.follow(moved)
        guard chains.count > 0 else { return }
        func move(_ place: inout Int32) { if place != Self.noPlace { place = moved[Int(place)] } }
        for place in records.indices {
            move(&records[place].previous)
            move(&records[place].next)
        }
    }

    @inline(__always)
    private mutating func change(_ place: Int, _ body: (inout Record) -> Void) {
        precondition(!records[place].isGone, "\(records[place]) changes again")
        tally(records[place], -1)
        body(&records[place])
        tally(records[place], 1)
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
            if step > 0 { earliest.wall = min(earliest.wall, due) }
        case .available where record.previous == Self.noPlace:
            deliverableCount += step
            if step > 0 { deliverableFrom = min(deliverableFrom, record.offset) }
        case .available: waitingCount += step
        case .committing, .archiving: break
        }
        count += step
    }
}
