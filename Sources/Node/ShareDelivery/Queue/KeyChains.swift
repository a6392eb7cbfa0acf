/// The end and the length of each key's chain in a ``RecordWindow``.
///
/// It is not a `Dictionary`, whose hashing of the hashes took a quarter of the leader's time. Slots
/// are probed in order, and at most half of them are in use.
struct KeyChains {
    struct Chain {
        var key = KeyHash.unordered
        /// A place in the window; -1 while the chain is empty.
        var last: Int32 = -1
        var length: Int32 = 0
    }

    /// Differs between processes, so that no producer can choose keys for the same slot.
    private let multiplier = UInt64(truncatingIfNeeded: 0.hashValue) | 1
    private var slots: [Chain] = []
    private(set) var count = 0

    func length(of key: KeyHash) -> Int { count == 0 ? 0 : Int(slots[slot(of: key)].length) }

    /// Makes `index` the end of the key's chain, and returns its previous end.
    mutating func extend(_ key: KeyHash, to index: Int32) -> Int32 {
        if 2 * count >= slots.count { resize(to: 2 * slots.count) }
        let slot = slot(of: key)
        let chain = slots[slot]
        if chain.length == 0 { count += 1 }
        slots[slot] = Chain(key: key, last: index, length: chain.length + 1)
        return chain.last
    }

    /// Takes the record at `index` out of the key's chain, in which it follows `previous`.
    ///
    /// - Returns: Whether the chain has ended.
    mutating func shorten(_ key: KeyHash, at index: Int32, after previous: Int32) -> Bool {
        var hole = slot(of: key)
        precondition(slots[hole].length > 0, "the record at \(index) is in no chain")
        slots[hole].length -= 1
        if slots[hole].last == index { slots[hole].last = previous }
        guard slots[hole].length == 0 else { return false }
        count -= 1
        // No later chain may be cut off from its first slot by the hole.
        let mask = slots.count - 1
        var next = (hole + 1) & mask
        while slots[next].length > 0 {
            if (next - firstSlot(of: slots[next].key)) & mask >= (next - hole) & mask {
                slots[hole] = slots[next]
                hole = next
            }
            next = (next + 1) & mask
        }
        slots[hole] = Chain()
        return true
    }

    /// The window's records have moved to these places.
    mutating func follow(_ indices: [Int32]) {
        if 16 * count < slots.count { resize(to: slots.count / 4) }
        for slot in slots.indices where slots[slot].length > 0 {
            slots[slot].last = indices[Int(slots[slot].last)]
        }
    }

    private func firstSlot(of key: KeyHash) -> Int {
        Int(
            truncatingIfNeeded: (key.value &* multiplier)
                &>> (64 - slots.count.trailingZeroBitCount)
        )
    }

    /// The key's slot, or the free one that it would get.
    private func slot(of key: KeyHash) -> Int {
        var slot = firstSlot(of: key)
        while slots[slot].length > 0, slots[slot].key != key {
            slot = (slot + 1) & (slots.count - 1)
        }
        return slot
    }

    private mutating func resize(to size: Int) {
        guard max(16, size) != slots.count else { return }
        let old = slots
        slots = Array(repeating: Chain(), count: max(16, size))
        for chain in old where chain.length > 0 { slots[slot(of: chain.key)] = chain }
    }
}
