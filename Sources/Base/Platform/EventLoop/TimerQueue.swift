/// A binary heap of timers, ordered by deadline and then by insertion.
public struct TimerQueue {
    private struct Slot {
        let deadline: Int64
        let order: UInt64
        let timer: LoopTimer

        static func < (a: Slot, b: Slot) -> Bool {
            a.deadline != b.deadline ? a.deadline < b.deadline : a.order < b.order
        }
    }

    private var heap: [Slot] = []
    private var nextOrder: UInt64 = 0
    /// The size at which cancelled timers are next purged.
    private var purgeAt = leastPurged
    private static let leastPurged = 1024

    public init() {}

    /// The number of timers, including cancelled ones that are not purged yet.
    public var count: Int { heap.count }

    public var nextDeadline: Int64? { heap.first?.deadline }

    public mutating func insert(_ timer: LoopTimer) {
        if heap.count >= purgeAt { purge() }
        let slot = Slot(deadline: timer.deadline, order: nextOrder, timer: timer)
        nextOrder += 1
        heap.append(slot)
        // Sift a hole up until the new slot fits, so that each parent is moved only once.
        heap.withUnsafeMutableBufferPointer { heap in
            guard let start = heap.baseAddress else { return }
            var hole = heap.count - 1
            guard hole > 0, slot < start[(hole - 1) / 2] else { return }
            (start + hole).deinitialize(count: 1)
            repeat {
                let parent = (hole - 1) / 2
                guard slot < start[parent] else { break }
                (start + hole).moveInitialize(from: start + parent, count: 1)
                hole = parent
            } while hole > 0
            (start + hole).initialize(to: slot)
        }
    }

    /// Removes cancelled timers, which would otherwise stay until they are due.
    private mutating func purge() {
        heap.removeAll { $0.timer.body == nil }
        // A sorted array is a valid heap.
        heap.sort(by: <)
        purgeAt = max(Self.leastPurged, 2 * heap.count)
    }

    /// Removes and returns the earliest timer that is due at `now`, or `nil` if none is.
    public mutating func popDue(at now: Int64) -> LoopTimer? {
        guard let first = heap.first, first.deadline <= now else { return nil }
        let last = heap.removeLast()
        if !heap.isEmpty { sift(last) }
        return first.timer
    }

    /// Replaces the root with `slot`, and sifts it down.
    private mutating func sift(_ slot: Slot) {
        heap.withUnsafeMutableBufferPointer { heap in
            guard let start = heap.baseAddress else { return }
            start.deinitialize(count: 1)
            var hole = 0
            while true {
                var least = 2 * hole + 1
                guard least < heap.count else { break }
                if least + 1 < heap.count, start[least + 1] < start[least] { least += 1 }
                guard start[least] < slot else { break }
                (start + hole).moveInitialize(from: start + least, count: 1)
                hole = least
            }
            (start + hole).initialize(to: slot)
        }
    }
}
