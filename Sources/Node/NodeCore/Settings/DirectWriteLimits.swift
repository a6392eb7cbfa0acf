/// The bounds within which a node chooses between the WAL and direct writes to segments.
///
/// Only tests and the simulator change the numbers.
package struct DirectWriteLimits: Sendable, Equatable {
    /// The bounds of the rounds in which many partitions' direct writes share one sync.
    package struct Rounds: Sendable, Equatable {
        /// Rounds begin once the WAL's queue has been this long, in time and in bytes, for a while.
        package var backlogNanoseconds = Int64(15_000_000)
        package var backlogBytes = 1 << 20
        /// A partition with fewer waiting bytes goes through the WAL.
        ///
        /// Cloud volumes charge for a write as much as for 30 to 60 kB, and it saves its bytes twice.
        package var leastPartitionBytes = 24 << 10
        /// A larger write is no cheaper per byte, so it does not wait to grow, or for other rounds.
        package var largePartitionBytes = 64 << 10
        /// The limit on a round, of which each of several loops gets a share.
        package var bytes = 16 << 20
    }

    /// The range of the threshold of waiting bytes at which a partition gets a direct write with
    /// its own sync.
    ///
    /// However fast the disk syncs, a smaller write is not worth its system calls and wake-ups.
    package var threshold = (512 << 10)...(4 << 20)
    /// An entry of this size is written directly while few partitions of a loop write directly.
    package var largeEntryBytes = 192 << 10
    package var fewPartitions = 8
    /// Whether such an entry still goes through the WAL while the disk has spare bandwidth.
    package var prefersWALWhileIdle = false
    /// How many direct writes of a loop run at once, each on a thread of its own.
    package var parallelWrites = 4
    /// Smaller entries stay in the WAL, and do not count as waiting bytes.
    package var leastEntryBytes = 1 << 10
    package var rounds = Rounds()

    package init() {}

    /// Limits with one threshold, whatever the disk's costs are, and without rounds.
    package static func fixed(threshold: Int, leastEntryBytes: Int = 1 << 10) -> DirectWriteLimits {
        var limits = DirectWriteLimits()
        limits.threshold = threshold...threshold
        limits.largeEntryBytes = threshold
        limits.leastEntryBytes = leastEntryBytes
        limits.rounds.backlogNanoseconds = .max
        return limits
    }

    /// Everything goes through the WAL.
    package static let never = fixed(threshold: .max)
}
