import LogStorage

/// How many deferred records each key has, in four bytes per key.
///
/// Keys that share 36 bits of their hash are counted together, so a count is never too low.
struct KeyCounts {
    private static let shardBits = 12
    private static let maxCount: UInt32 = 0xFF

    /// Per shard, ascending: 24 bits of the hash, and the count in the lowest 8.
    private var shards: [[UInt32]] = []
    /// The part of each count above `maxCount`, keyed by the 36 bits.
    private var excess: [UInt64: Int] = [:]
    private var shardBytes = 0

    var byteCount: Int { 8 * shards.count + shardBytes + 32 * excess.count }

    /// At most 255.
    func count(of key: KeyHash) -> Int {
        guard !shards.isEmpty, case let (shard, index, true) = find(key) else { return 0 }
        return Int(shards[shard][index] & Self.maxCount)
    }

    mutating func add(_ key: KeyHash) {
        if shards.isEmpty { shards = Array(repeating: [], count: 1 << Self.shardBits) }
        let (shard, index, isPresent) = find(key)
        if !isPresent {
            let capacity = shards[shard].capacity
            // An array would double, and leave a third of the memory unused.
            if shards[shard].count == capacity {
                shards[shard].reserveCapacity(capacity + capacity / 8 + 4)
                shardBytes += 4 * (shards[shard].capacity - capacity) + (capacity == 0 ? 32 : 0)
            }
            shards[shard].insert(Self.fingerprint(of: key) | 1, at: index)
        } else if shards[shard][index] & Self.maxCount < Self.maxCount {
            shards[shard][index] += 1
        } else {
            excess[key.value >> 28, default: 0] += 1
        }
    }

    mutating func remove(_ key: KeyHash) {
        guard !shards.isEmpty, case let (shard, index, true) = find(key) else { return }
        let count = shards[shard][index] & Self.maxCount
        if count == Self.maxCount, let more = excess[key.value >> 28] {
            excess[key.value >> 28] = more > 1 ? more - 1 : nil
        } else if count > 1 {
            shards[shard][index] -= 1
        } else {
            shards[shard].remove(at: index)
            let (capacity, left) = (shards[shard].capacity, shards[shard].count)
            guard capacity > 2 * left + 16 else { return }
            shards[shard] = shards[shard].map { $0 }
            shardBytes -= 4 * (capacity - shards[shard].capacity) + (left == 0 ? 32 : 0)
        }
    }

    private static func fingerprint(of key: KeyHash) -> UInt32 {
        UInt32(truncatingIfNeeded: key.value >> 20) & ~maxCount
    }

    private func find(_ key: KeyHash) -> (shard: Int, index: Int, isPresent: Bool) {
        let (shard, wanted) = (Int(key.value >> (64 - Self.shardBits)), Self.fingerprint(of: key))
        let entries = shards[shard]
        let index = entries.firstPosition { $0 >= wanted }
        return (shard, index, index < entries.count && entries[index] & ~Self.maxCount == wanted)
    }
}
