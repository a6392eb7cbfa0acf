import Glibc
import Platform

/// The bytes of a simulated file: those that readers see, those that are durable, and the unsynced
/// changes.
final class FileImage {
    struct Reference { weak var image: FileImage? }

    private enum Change {
        case write(offset: Int, bytes: [UInt8])
        case resize(Int)
    }

    /// The bytes that a reader gets.
    private(set) var bytes: [UInt8] = []
    /// Counts the changes of those bytes.
    private(set) var changeCount = 0
    /// The bytes that survive any power cut.
    private var durable: [UInt8] = []
    /// The range that the last sync wrote.
    private var lastSynced = 0..<0
    /// The unsynced changes, in order.
    private var unsynced: [Change] = []

    /// By process, how often the file is open.
    var handles: [Int: Int] = [:]

    /// How often a sync of the volume has lost its bytes; each open handle reports that once.
    var failedWriteBacks = 0

    /// Distinguishes the file from its copies; assigned when it is first needed.
    var inode: Int?

    var count: Int { bytes.count }
    var hasGrown: Bool { bytes.count > durable.count }

    /// The bytes that the next sync writes.
    var unsyncedBytes: Int {
        unsynced.reduce(0) { sum, change in
            if case .write(_, let bytes) = change { sum + bytes.count } else { sum }
        }
    }

    var memoryBytes: Int { bytes.capacity + durable.capacity }

    func write(_ source: UnsafeRawBufferPointer, at offset: Int) {
        changeCount += 1
        Self.put(source, at: offset, into: &bytes)
        unsynced.append(.write(offset: offset, bytes: Array(source)))
    }

    func resize(to size: Int) {
        changeCount += 1
        Self.resize(&bytes, to: size)
        unsynced.append(.resize(size))
    }

    /// Makes all writes durable.
    func sync() {
        guard !unsynced.isEmpty else { return }
        lastSynced = 0..<0
        for change in unsynced {
            switch change {
            case .write(let offset, let bytes):
                bytes.withUnsafeBytes { Self.put($0, at: offset, into: &durable) }
                let end = offset + bytes.count
                lastSynced =
                    lastSynced.isEmpty
                    ? offset..<end
                    : min(offset, lastSynced.lowerBound)..<max(end, lastSynced.upperBound)
            case .resize(let size): Self.resize(&durable, to: size)
            }
        }
        unsynced.removeAll(keepingCapacity: true)
    }

    /// Fails a sync: the written pages are marked clean, whether or not they reached the disk.
    ///
    /// Some sectors reach the disk and the others never will, whatever is synced later. Readers
    /// still see the written bytes, unless the cache has dropped them too.
    func failSync(_ generator: inout SeededGenerator, sector: Int) {
        settle(&generator, sector: sector, keepsNothing: false)
        if generator.chance(1, in: 2) { bytes = durable }
    }

    /// Keeps only the durable bytes, and a random part of the unsynced changes.
    func losePower(_ generator: inout SeededGenerator, sector: Int, keepsNothing: Bool) {
        settle(&generator, sector: sector, keepsNothing: keepsNothing)
        bytes = durable
    }

    /// Randomly persists each unsynced sector.
    ///
    /// Size changes persist in order, and nothing that was written after a lost size change is
    /// kept.
    private func settle(_ generator: inout SeededGenerator, sector: Int, keepsNothing: Bool) {
        let changes = unsynced
        unsynced = []
        if keepsNothing { return }
        for change in changes {
            switch change {
            case .resize(let size):
                guard generator.chance(1, in: 2) else { return }
                Self.resize(&durable, to: size)
            case .write(let offset, let bytes):
                bytes.withUnsafeBytes { all in
                    var start = 0
                    while start < all.count {
                        // Sectors are aligned to the disk, not to the write.
                        let end = min(all.count, start + sector - (offset + start) % sector)
                        if generator.chance(1, in: 2) {
                            let part = UnsafeRawBufferPointer(rebasing: all[start..<end])
                            Self.put(part, at: offset + start, into: &durable)
                        }
                        start = end
                    }
                }
            }
        }
    }

    /// Corrupts bytes on the disk and in the cache, outside of any write.
    func damage(_ body: (inout [UInt8]) -> Void) {
        changeCount += 1
        body(&bytes)
        body(&durable)
    }

    /// Whether the durable bytes contain `needle`; with `isRecent`, only recently synced bytes are
    /// searched.
    func durablyHolds(_ needle: [UInt8], isRecent: Bool) -> Bool {
        let from = isRecent ? max(0, lastSynced.lowerBound - Self.recentBytes) : 0
        let to = isRecent ? min(lastSynced.upperBound, durable.count) : durable.count
        guard from < to, let first = needle.first else { return needle.isEmpty }
        return durable.withUnsafeBytes { (hay: UnsafeRawBufferPointer) -> Bool in
            guard let start = hay.baseAddress else { return false }
            var index = start + from
            let end = start + to
            while let found = memchr(index, Int32(first), end - index) {
                guard end - UnsafeRawPointer(found) >= needle.count else { return false }
                if memcmp(found, needle, needle.count) == 0 { return true }
                index = UnsafeRawPointer(found) + 1
            }
            return false
        }
    }

    private static let recentBytes = 16 << 10

    private static func put(
        _ source: UnsafeRawBufferPointer,
        at offset: Int,
        into bytes: inout [UInt8]
    ) {
        guard !source.isEmpty else { return }
        if bytes.count < offset + source.count { resize(&bytes, to: offset + source.count) }
        bytes.withUnsafeMutableBytes {
            UnsafeMutableRawBufferPointer(rebasing: $0[offset..<offset + source.count])
                .copyMemory(from: source)
        }
    }

    private static func resize(_ bytes: inout [UInt8], to size: Int) {
        if size < bytes.count {
            bytes.removeLast(bytes.count - size)
        } else if size > bytes.count {
            bytes += repeatElement(0, count: size - bytes.count)
        }
    }
}
