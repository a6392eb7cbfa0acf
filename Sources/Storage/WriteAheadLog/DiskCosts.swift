/// The WAL's measurements of its disk.
package struct DiskCosts: Sendable, Equatable {
    /// The time to write a few blocks and sync them, without waiting for anything else.
    ///
    /// A disk with a volatile cache spends it in the fdatasync, and one without in the write.
    package var syncNanoseconds: Int64
    /// The rate of large writes, excluding the sync time; from 1 kB/s to 100 GB/s.
    package var bytesPerSecond: Int

    /// The defaults are assumed until there is a measurement.
    package init(syncNanoseconds: Int64 = 100_000, bytesPerSecond: Int = 1_000_000_000) {
        self.syncNanoseconds = syncNanoseconds
        self.bytesPerSecond = bytesPerSecond
    }
}

/// Derives ``DiskCosts`` from the times of group commits, write and fdatasync together.
struct DiskCostEstimator {
    /// The sync time is the minimum over this many small commits, because an average would rise
    /// with the load.
    static let window = 64
    /// The time of a smaller commit is mostly latency, and that of a larger one mostly bandwidth.
    static let leastBytes = 64 << 10

    private(set) var costs = DiskCosts()
    /// The sum of the times by which commits have exceeded twice their cost; less is noise.
    private(set) var delay: Int64 = 0
    /// The average time of the last few small commits; `.max` before the first.
    private var average = Int64.max
    private var latest = Int64.max
    private var small = [Int64](repeating: .max, count: window)
    private var next = 0
    /// Sums over the large commits, in which each weighs 7/8 of the one after it.
    private var large = (bytes: 0, nanoseconds: 0)

    /// The expected time of the next small commit; a single slow commit raises it.
    var expectedNanoseconds: Int64 { max(average, latest) }

    mutating func record(bytes: Int, nanoseconds: Int64) {
        latest = nanoseconds
        let cost = costs.syncNanoseconds + Int64(bytes * 1_000_000 / (costs.bytesPerSecond / 1_000))
        delay += max(0, nanoseconds - 2 * cost)
        if bytes < Self.leastBytes || nanoseconds < costs.syncNanoseconds {
            recordLatency(nanoseconds)
        }
        let transfer = Int(nanoseconds - costs.syncNanoseconds)
        guard bytes >= Self.leastBytes, transfer > 0 else { return }
        large.bytes += bytes - large.bytes / 8
        large.nanoseconds += transfer - large.nanoseconds / 8
        let perMillisecond = large.bytes * 1_000_000 / large.nanoseconds
        costs.bytesPerSecond = min(max(1, perMillisecond), 100_000_000) * 1000
    }

    private mutating func recordLatency(_ nanoseconds: Int64) {
        average = average == .max ? nanoseconds : average + (nanoseconds - average) / 8
        let replaced = small[next]
        small[next] = nanoseconds
        next = (next + 1) % Self.window
        if nanoseconds <= costs.syncNanoseconds {
            costs.syncNanoseconds = nanoseconds
        } else if replaced == costs.syncNanoseconds || replaced == .max {
            costs.syncNanoseconds = small.min() ?? nanoseconds
        }
    }
}
