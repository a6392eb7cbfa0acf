import Synchronization

/// Bounds the objects that a node's uploaders hold in memory.
///
/// Each loop may always hold one, so none waits for another. Further ones come from this pool, which
/// lets a loop with a busy partition overlap its writes however many loops there are.
final class UploadSlots: Sendable {
    /// Half of the connections to a store; the rest is for reads.
    private static let mostShared = 32

    /// A loop's share of the pool, so that it cannot starve the others; at least four.
    let perLoop: Int
    private let free: Mutex<Int>

    init(shared count: Int, loops: Int) {
        perLoop = max(4, 1 + min(count, Self.mostShared) / loops)
        free = Mutex(count)
    }

    /// Whether a loop that holds so many objects may begin another; ``release(holding:)`` follows.
    func acquire(holding held: Int) -> Bool {
        guard held > 0 else { return true }
        return free.withLock { free in
            guard held < perLoop, free > 0 else { return false }
            free -= 1
            return true
        }
    }

    /// `held` includes the object that ends.
    func release(holding held: Int) {
        precondition(held > 0, "a loop releases a slot while it holds \(held)")
        if held > 1 { free.withLock { $0 += 1 } }
    }
}
