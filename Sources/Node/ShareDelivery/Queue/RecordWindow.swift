import LogStorage

/// The unsettled records that the leader has read for one share group, by ascending offset.
///
///     delayed ─► available ─► locked ─► committing ─► available, delayed, archiving or gone
///
/// The records of one key form a chain, of which only the first can be delivered. Invariants:
///
/// - Offsets ascend, and a settled record never changes again.
/// - A chain links exactly the unsettled records of its key, both ways, and ends at `lastOfKey`.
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
        case archiving
        /// It keeps its place until the window is compacted.
        case settled
    }

    struct Record {
        let offset: Int64
        fileprivate(set) var phase: Phase
        fileprivate(set) var deliveries: Int16
        /// How many records its last delivery had; 0 if that was another leader's.
        fileprivate(set) var lastDeliverySize: Int16 = 0
        fileprivate let key: UInt32?
        /// The offsets of its neighbours in its key's chain, or `noOffset`.
        fileprivate var previous = noOffset
        fileprivate var next = noOffset

        var isDeliverable: Bool { phase == .available && previous == noOffset }
    }

    /// With its entry in the table of keys, and the array's spare capacity.
    static let bytesPerRecord = 2 * MemoryLayout<Record>.stride
    private static let noOffset: Int64 = -1

    private var records: [Record] = []
    private var lastOfKey: [UInt32: Int64] = [:]
    /// No deliverable record has a lower offset.
    private var deliverableFrom = Int64.max
    private(set) var count = 0
    private(set) var deliverableCount = 0
    private(set) var lockedCount = 0
    private(set) var delayedCount = 0

    /// Places stay valid until ``compact()``.
    subscript(place: Int) -> Record { records[place] }

    var places: Range<Int> { records.indices }

    func places(of offsets: Range<Int64>) -> Range<Int> {
        let first = records.firstPlace { $0.offset >= offsets.lowerBound }
        return first..<records[first...].firstPlace { $0.offset >= offsets.upperBound }
    }

    func hasRecord(in offsets: Range<Int64>) -> Bool {
        places(of: offsets).contains { records[$0].phase != .settled }
    }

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
        records[place...].firstIndex { $0.isDeliverable }
    }

    /// Adds a record after all others; `key` is a hash, or `nil` for a record that needs no order.
    mutating func append(offset: Int64, key: UInt32?, deliveries: Int16, _ phase: Phase) {
        let before = records.last?.offset ?? .min
        precondition(offset > before, "offset \(offset) is appended after \(before)")
        var record = Record(offset: offset, phase: phase, deliveries: deliveries, key: key)
        if let key, let last = lastOfKey.updateValue(offset, forKey: key) {
            record.previous = last
            relink(next: offset, insteadOf: Self.noOffset, after: last)
        }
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

    /// Notes that the records at `offsets` were part of a delivery of `size` records.
    mutating func setDeliverySize(_ size: Int, of offsets: Range<Int64>) {
        for place in places(of: offsets) { records[place].lastDeliverySize = Int16(clamping: size) }
    }

    mutating func set(_ place: Int, to phase: Phase) {
        precondition(phase != .settled, "\(records[place]) is settled within its chain")
        change(place) { $0.phase = phase }
    }

    /// Takes a record out, which may make the next one of its key deliverable.
    mutating func settle(_ place: Int) {
        let record = records[place]
        change(place) { $0.phase = .settled }
        guard let key = record.key else { return }
        if record.previous != Self.noOffset {
            relink(next: record.next, insteadOf: record.offset, after: record.previous)
        }
        if record.next != Self.noOffset {
            change(self.place(of: record.next)) {
                precondition($0.previous == record.offset, "\($0) does not follow \(record)")
                $0.previous = record.previous
            }
        } else {
            let last =
                record.previous == Self.noOffset
                ? lastOfKey.removeValue(forKey: key)
                : lastOfKey.updateValue(record.previous, forKey: key)
            precondition(last == record.offset, "the chain of \(record) ends at \(last ?? -1)")
        }
    }

    /// Frees the places of settled records once they are the greater part.
    mutating func compact() {
        guard count < records.count - count else { return }
        records = records.filter { $0.phase != .settled }
        precondition(records.count == count, "\(records.count) records are counted as \(count)")
        precondition(lastOfKey.count <= count, "\(lastOfKey.count) chains of \(count) records")
        if count == 0 { lastOfKey = [:] }
    }

    /// The place of a record that a chain names.
    private func place(of offset: Int64) -> Int {
        let place = records.firstPlace { $0.offset >= offset }
        precondition(
            place < records.count && records[place].offset == offset
                && records[place].phase != .settled,
            "a chain names offset \(offset), which has no unsettled record"
        )
        return place
    }

    private mutating func relink(next: Int64, insteadOf old: Int64, after offset: Int64) {
        let place = place(of: offset)
        precondition(records[place].next == old, "\(records[place]) is not followed by \(old)")
        records[place].next = next
    }

    @inline(__always)
    private mutating func change(_ place: Int, _ body: (inout Record) -> Void) {
        precondition(records[place].phase != .settled, "\(records[place]) changes again")
        tally(records[place], -1)
        body(&records[place])
        tally(records[place], 1)
        precondition(
            min(deliverableCount, lockedCount, delayedCount) >= 0
                && deliverableCount + lockedCount + delayedCount <= count,
            "\(deliverableCount) deliverable, \(lockedCount) locked, \(delayedCount) delayed of \(count)"
        )
    }

    @inline(__always)
    private mutating func tally(_ record: Record, _ step: Int) {
        switch record.phase {
        case .settled: return
        case .locked: lockedCount += step
        case .delayed: delayedCount += step
        case .available where record.previous == Self.noOffset:
            deliverableCount += step
            if step > 0 { deliverableFrom = min(deliverableFrom, record.offset) }
        case .available, .committing, .archiving: break
        }
        count += step
    }
}
