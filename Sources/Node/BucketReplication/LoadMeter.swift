import Platform
import Raft

/// Decides whether a node has enough bytes for objects; only then are its appends held.
///
/// A node is busy for a while after it had an object's bytes within a window's time. So a trickle is
/// never delayed, and a load that comes in bursts stays in the bucket.
struct LoadMeter {
    private static let busyWindows: Int64 = 20

    private let settings: BucketReplicationSettings
    /// The start of the current period, which lasts a window's time.
    private var start = MonotonicTime.min
    private var bytes = 0
    /// Per group, the last entry that this period has counted.
    private var counted: [UInt64: LogIndex] = [:]
    private var busyUntil = MonotonicTime.min
    /// How often in a row, since the last object, the node became busy as soon as it held nothing.
    private var relapses = 0

    init(_ settings: BucketReplicationSettings) { self.settings = settings }

    func isBusy(at now: MonotonicTime) -> Bool { now < busyUntil }

    /// Whether the producers have enough bytes for objects, but too few of them in flight to fill one
    /// while they wait for their acknowledgements.
    var throttlesProducers: Bool { relapses >= 2 }

    /// Returns the bytes that the append adds to an object: none if another follower got them.
    mutating func count(_ append: GroupAppend, at now: MonotonicTime) -> Int {
        if now >= start + settings.window {
            (start, bytes) = (now, 0)
            counted.removeAll(keepingCapacity: true)
        }
        let last = append.append.previousIndex + append.append.entries.count
        guard last > counted[append.group] ?? .zero else { return 0 }
        counted[append.group] = last
        bytes += append.bytes
        if bytes >= settings.minObjectBytes {
            if !isBusy(at: now) {
                relapses = now < busyUntil + 3 * settings.window ? relapses + 1 : 0
            }
            busyUntil = now + Self.busyWindows * settings.window
        }
        return append.bytes
    }

    mutating func objectWasWritten() { relapses = 0 }
}
