/// The ids of acts, ordered by a key and then by age, so that finding the next one visits no other.
struct ActQueue: Sendable {
    typealias Entry = (key: Int64, id: Int64)

    private(set) var entries: [Entry] = []

    func entries(from key: Int64) -> ArraySlice<Entry> { entries[position(of: (key, .min))...] }

    mutating func set(_ entry: Entry, isPresent: Bool) {
        let index = position(of: entry)
        let wasPresent = index < entries.count && entries[index] == entry
        if isPresent, !wasPresent { entries.insert(entry, at: index) }
        if wasPresent, !isPresent { entries.remove(at: index) }
    }

    private func position(of entry: Entry) -> Int {
        var (low, high) = (0, entries.count)
        while low < high {
            let middle = (low + high) / 2
            if entries[middle] < entry { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
