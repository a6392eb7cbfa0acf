import Bytes
import Glibc
import KafkaProtocol

/// The newest offset of each key, within a fixed amount of memory.
///
/// Keys are stored whole and compared by their bytes, so a hash collision costs time but never
/// loses a key. Clients choose the keys, so the hash is seeded per process. The point at which the
/// map is full depends only on the keys' lengths.
///
///     arena  per key: offset i64, length u32, the key's bytes
///     slot   the hash's low 32 bits, then the key's position in the arena plus one; 0 when free
final class KeyMap {
    private static let entryHeaderBytes = 12
    private static let firstSlots = 16
    /// Positions in the arena have 32 bits.
    private static let largestLimit = 1 << 31

    private let limit: Int
    private let hashMask: UInt32
    private var arena: ByteStorage
    private var arenaBytes = 0
    private var slots = [UInt64](repeating: 0, count: firstSlots)
    private(set) var count = 0

    /// `limit` is in bytes; tests narrow `hashMask` to make keys collide.
    init(limit: Int, hashMask: UInt32 = .max) {
        self.limit = min(limit, Self.largestLimit)
        self.hashMask = hashMask
        // Pages that are not written to take no memory.
        arena = ByteStorage(capacity: self.limit)
    }

    /// The memory in use.
    var byteCount: Int { arenaBytes + slots.count * MemoryLayout<UInt64>.size }

    /// Notes the key's offset; false if the key is new and the map is full.
    ///
    /// An empty map takes a key of any length, so that every pass makes progress.
    func put(_ key: UnsafeRawBufferPointer, at offset: Offset) -> Bool {
        let hash = hash(of: key)
        if let entry = find(key, hash) {
            entry.storeBytes(of: offset.rawValue, as: Int64.self)
            return true
        }
        let entryBytes = Self.entryHeaderBytes + key.count
        let grows = (count + 1) * 4 > slots.count * 3
        // While the table doubles, the old one exists too.
        let growth = grows ? 2 * slots.count * MemoryLayout<UInt64>.size : 0
        if byteCount + entryBytes + growth > limit {
            guard count == 0 else { return false }
            arena = ByteStorage(capacity: entryBytes)
        }
        if grows { doubleTable() }
        let entry = arena.start + arenaBytes
        entry.storeBytes(of: offset.rawValue, as: Int64.self)
        entry.storeBytes(of: UInt32(key.count), toByteOffset: 8, as: UInt32.self)
        if let source = key.baseAddress {
            (entry + Self.entryHeaderBytes).copyMemory(from: source, byteCount: key.count)
        }
        Self.insert(UInt64(hash) << 32 | UInt64(arenaBytes + 1), into: &slots)
        arenaBytes += entryBytes
        count += 1
        return true
    }

    func offset(of key: UnsafeRawBufferPointer) -> Offset? {
        guard count > 0, let entry = find(key, hash(of: key)) else { return nil }
        return Offset(entry.loadUnaligned(as: Int64.self))
    }

    private func hash(of key: UnsafeRawBufferPointer) -> UInt32 {
        var hasher = Hasher()
        hasher.combine(bytes: key)
        return UInt32(truncatingIfNeeded: hasher.finalize()) & hashMask
    }

    private func find(_ key: UnsafeRawBufferPointer, _ hash: UInt32) -> UnsafeMutableRawPointer? {
        let mask = slots.count - 1
        var index = Int(hash) & mask
        while slots[index] != 0 {
            let slot = slots[index]
            if slot >> 32 == UInt64(hash) {
                let entry = arena.start + (Int(slot & 0xffff_ffff) - 1)
                if Self.holds(entry, key) { return entry }
            }
            index = (index + 1) & mask
        }
        return nil
    }

    private static func holds(
        _ entry: UnsafeMutableRawPointer,
        _ key: UnsafeRawBufferPointer
    ) -> Bool {
        let length = Int(entry.loadUnaligned(fromByteOffset: 8, as: UInt32.self))
        guard length == key.count else { return false }
        guard let start = key.baseAddress else { return true }
        return memcmp(entry + entryHeaderBytes, start, length) == 0
    }

    private func doubleTable() {
        var larger = [UInt64](repeating: 0, count: slots.count * 2)
        for slot in slots where slot != 0 { Self.insert(slot, into: &larger) }
        slots = larger
    }

    private static func insert(_ slot: UInt64, into table: inout [UInt64]) {
        let mask = table.count - 1
        var index = Int(slot >> 32) & mask
        while table[index] != 0 { index = (index + 1) & mask }
        table[index] = slot
    }
}
