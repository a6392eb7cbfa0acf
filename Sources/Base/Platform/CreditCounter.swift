import CLinux
import Synchronization

/// An exact sum that many threads change and compare with a limit, without sharing a cache line.
///
/// Each processor takes credit from the shared total in blocks, and pays for small changes from its
/// credit. The total is thus an upper bound. Once it reaches a limit, the unused credit is
/// subtracted, so no result depends on which processor holds credit, and an idle processor need not
/// return any.
package final class CreditCounter: @unchecked Sendable {
    // Unchecked: the cells are atomics.
    private static let stride = StripedCells.alignment / MemoryLayout<Atomic<Int>>.stride

    private let block: Int
    private let stripes = StripedCells.stripeCount
    /// The total, and then each stripe's credit, `stride` apart.
    private let cells: UnsafeMutablePointer<Atomic<Int>>
    /// Counts the transfers of credit; its lock excludes them during exact reads.
    private let transfers = Mutex(0)

    /// All unused credit stays within a sixteenth of `limit`.
    package init(limit: Int) {
        let count = (1 + StripedCells.stripeCount) * Self.stride
        block = min(256 << 10, limit / 32 / StripedCells.stripeCount)
        cells = UnsafeMutableRawPointer.allocate(
            byteCount: count * MemoryLayout<Atomic<Int>>.stride,
            alignment: StripedCells.alignment
        ).bindMemory(to: Atomic<Int>.self, capacity: count)
        for index in 0..<count { (cells + index).initialize(to: Atomic(0)) }
    }

    deinit { cells.deallocate() }

    /// How often a processor has taken or returned a block.
    package var transferCount: Int { transfers.withLock { $0 } }

    /// Sequentially consistent with ``reaches(_:)``; `amount` may be negative.
    package func add(_ amount: Int) {
        guard abs(amount) < block else {
            cells[0].add(amount, ordering: .sequentiallyConsistent)
            return
        }
        let own = (1 + (Int(clinux_current_processor()) & (stripes - 1))) * Self.stride
        let left = cells[own].subtract(amount, ordering: .sequentiallyConsistent).newValue
        guard left < 0 || left > 2 * block else { return }
        transfers.withLock { count in
            let credit = cells[own].exchange(block, ordering: .sequentiallyConsistent)
            cells[0].add(block - credit, ordering: .sequentiallyConsistent)
            count += 1
        }
    }

    /// Returns whether the sum has reached `limit`, with a single load while it is well below.
    package func reaches(_ limit: Int) -> Bool {
        cells[0].load(ordering: .sequentiallyConsistent) >= limit && value >= limit
    }

    /// The exact sum, which visits every stripe.
    package var value: Int {
        transfers.withLock { _ in
            var sum = cells[0].load(ordering: .sequentiallyConsistent)
            for stripe in 1...stripes {
                sum -= cells[stripe * Self.stride].load(ordering: .sequentiallyConsistent)
            }
            return sum
        }
    }
}
