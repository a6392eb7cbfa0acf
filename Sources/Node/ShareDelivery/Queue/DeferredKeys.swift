import KafkaProtocol
import Platform

/// Keeps the order of keys while some of their records are deferred. Invariants:
///
/// - The window's records of a key are its first unsettled ones.
/// - A key with records both in the window and deferred has a search.
/// - The first deferred record of a key without a search is not due before its span's due time.
///
/// The counts only save reads: a key that may have a deferred record is searched for in the log.
struct DeferredKeys {
    /// A read's knowledge of the earlier records of a key that has a search.
    enum Standing {
        /// None of them is deferred.
        case next
        case unknown
    }

    private struct Search {
        /// The key has no deferred record below this offset.
        var from: Offset
        /// The window has no record of the key, so its next one is wanted.
        var isActive: Bool
        /// The read that has passed over a record of the key, and cannot continue the search.
        var spoiledIn: Int
    }

    private var searches: [KeyHash: Search] = [:]
    private(set) var activeCount = 0
    private var counts = KeyCounts()
    /// Records from this offset on were deferred without being counted, for lack of memory.
    private var uncountedFrom = Offset.max
    /// The present read: its number, and from which offset on it sees every deferred record.
    private var read = (number: 0, floor: Offset(0))
    /// Where the last search ended; the next continues from there, so all share their reads.
    private var position: Offset = 0

    var byteCount: Int { counts.byteCount + 2 * searches.count * 32 }

    // MARK: Counting

    /// `offset` is above those of all deferred records.
    mutating func stopCounting(from offset: Offset) { uncountedFrom = min(uncountedFrom, offset) }

    mutating func add(_ key: KeyHash, at offset: Offset) {
        if offset < uncountedFrom { counts.add(key) }
    }

    /// A deferred record has entered the window.
    mutating func remove(_ key: KeyHash, at offset: Offset) {
        if offset < uncountedFrom { counts.remove(key) }
        if !searches.isEmpty, uncountedFrom == .max, counts.count(of: key) == 0 {
            set(key, to: nil)
        }
    }

    /// From which offset on the key may have deferred records, apart from the one at `own`.
    func firstCandidate(for key: KeyHash, besides own: Offset?) -> Offset? {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .deferredKeyIgnored { return nil }
        #endif
        if counts.count(of: key) > (own ?? .max < uncountedFrom ? 1 : 0) { return 0 }
        return uncountedFrom < .max ? uncountedFrom : nil
    }

    // MARK: Searching

    /// `nil` for a key without a search.
    func standing(of key: KeyHash) -> Standing? {
        guard !searches.isEmpty, let search = searches[key] else { return nil }
        return isContinued(search) ? .next : .unknown
    }

    /// Starts the key's search, or takes it back to a record that stays deferred.
    mutating func search(for key: KeyHash, from offset: Offset, isActive: Bool) {
        set(key, to: Search(from: offset, isActive: isActive, spoiledIn: read.number))
    }

    /// The key's first record has entered the window, or its last has left it.
    mutating func setActive(_ isActive: Bool, for key: KeyHash) {
        guard !searches.isEmpty, var search = searches[key] else { return }
        search.isActive = isActive
        set(key, to: search)
    }

    mutating func endSearch(for key: KeyHash) { set(key, to: nil) }

    /// Where an active search goes on, below `bound`.
    func nextOffset(before bound: Offset) -> Offset? {
        guard activeCount > 0 else { return nil }
        var (ahead, lowest) = (bound, bound)
        for search in searches.values where search.isActive {
            lowest = min(lowest, search.from)
            if search.from >= position { ahead = min(ahead, search.from) }
        }
        // Under a bound, only the lowest search is sure to have something to read.
        return ahead < bound && bound == .max ? ahead : lowest < bound ? lowest : nil
    }

    mutating func beginRead(floor: Offset) { read = (read.number + 1, floor) }

    mutating func endRead(at end: Offset) {
        var index = searches.startIndex
        while index != searches.endIndex {
            let search = searches.values[index]
            if search.from < end, isContinued(search) {
                searches.values[index].from = end
                if search.isActive { position = end }
            }
            searches.formIndex(after: &index)
        }
    }

    /// No record is deferred from `end` on.
    mutating func endSearches(from end: Offset) {
        if end <= uncountedFrom { uncountedFrom = .max }
        if end == 0 { counts = KeyCounts() }
        for key in searches.compactMap({ $1.from >= end ? $0 : nil }) { set(key, to: nil) }
        precondition(
            activeCount >= 0 && activeCount <= searches.count,
            "\(activeCount) of \(searches.count) searches are counted as active"
        )
    }

    private func isContinued(_ search: Search) -> Bool {
        search.from >= read.floor && search.spoiledIn != read.number
    }

    private mutating func set(_ key: KeyHash, to search: Search?) {
        let old =
            if let search { searches.updateValue(search, forKey: key) } else {
                searches.removeValue(forKey: key)
            }
        activeCount += (search?.isActive == true ? 1 : 0) - (old?.isActive == true ? 1 : 0)
        if searches.isEmpty { searches = [:] }
    }
}
