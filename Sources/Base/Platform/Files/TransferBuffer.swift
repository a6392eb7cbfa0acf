import Glibc
import Synchronization

/// A buffer for large direct reads and writes, borrowed from a process-wide pool.
///
/// It uses huge pages if the kernel has them, so that the disk gets one segment instead of one per
/// 4 KiB (docs/decisions/0001-one-wal-for-all-groups.md). The pool keeps as many buffers
/// as were ever borrowed at once. A buffer still holds its previous borrower's bytes.
package struct TransferBuffer: ~Copyable, Sendable {
    /// The size of each buffer; each of its huge pages uses memory only once it is touched.
    package static let capacity = 2 * hugePage

    private static let hugePage = 2 << 20
    private static let pool = Mutex<[Mapping]>([])

    private struct Mapping: @unchecked Sendable {
        // Unchecked: in the pool, or with one borrower.
        let start: UnsafeMutableRawPointer
    }

    private let mapping: Mapping

    package init() { mapping = Self.pool.withLock { $0.popLast() } ?? Self.map() }

    deinit {
        let mapping = mapping
        Self.pool.withLock { $0.append(mapping) }
    }

    /// The buffer's address, aligned for direct I/O and valid during the buffer's lifetime.
    package var start: UnsafeMutableRawPointer { mapping.start }

    /// Maps fresh memory, because the allocator's memory may already be in small pages.
    private static func map() -> Mapping {
        let (access, kind) = (PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS)
        guard let base = mmap(nil, capacity + hugePage, access, kind, -1, 0), base != MAP_FAILED
        else { fatalError("no memory for a buffer of \(capacity) bytes: error \(errno)") }
        let start = base + (-Int(bitPattern: base) & (hugePage - 1))
        // A kernel without huge pages refuses this, and small pages work too.
        madvise(start, capacity, MADV_HUGEPAGE)
        return Mapping(start: start)
    }
}
