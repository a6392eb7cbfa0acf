/// A dictionary whose copy can take changes in a layer of its own, without copying the entries.
struct LayeredMap<Key: Hashable, Value> {
    private final class Base {
        var entries: [Key: Value]

        init(_ entries: [Key: Value]) { self.entries = entries }
    }

    private var base = Base([:])
    /// The changes made while the base was shared; a `nil` value is a removal.
    private var layer: [Key: Value?] = [:]
    private(set) var count = 0

    var isEmpty: Bool { count == 0 }

    subscript(key: Key) -> Value? {
        get {
            if let changed = layer[key] { return changed }
            return base.entries[key]
        }
        set {
            count += (newValue == nil ? 0 : 1) - (self[key] == nil ? 0 : 1)
            guard isKnownUniquelyReferenced(&base) else {
                layer.updateValue(newValue, forKey: key)
                return
            }
            for (key, value) in layer { base.entries[key] = value }
            layer = [:]
            base.entries[key] = newValue
        }
    }

    /// Its cost grows with the count.
    var all: [Key: Value] {
        GroupScans.record(count)
        return layer.reduce(into: base.entries) { $0[$1.key] = $1.value }
    }
}

/// How often each element occurs.
struct Multiset<Element: Hashable> {
    private var counts = LayeredMap<Element, Int>()

    subscript(element: Element) -> Int { counts[element] ?? 0 }

    var elements: Dictionary<Element, Int>.Keys { counts.all.keys }

    mutating func add(_ element: Element, _ count: Int) {
        let sum = self[element] + count
        precondition(sum >= 0, "\(element) is counted \(sum) times")
        counts[element] = sum == 0 ? nil : sum
    }
}
