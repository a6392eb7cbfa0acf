import Synchronization

/// A node's limit on one kind of replicated state, over all its replicas and event loops.
///
/// Only leaders check the limit. Committed state is always charged, even beyond the limit.
package final class MemoryShare: Sendable {
    package let limit: Int
    fileprivate let used = Atomic(0)
    private let refused = Atomic(0)

    package init(limit: Int = .max) { self.limit = limit }

    package var bytes: Int { used.load(ordering: .relaxed) }
    package var refusals: Int { refused.load(ordering: .relaxed) }
    package var isFull: Bool { bytes >= limit }

    /// Whether the state may grow by that many bytes; counts a refusal if not.
    package func admits(_ growth: Int) -> Bool {
        if growth <= 0 || growth <= limit - bytes { return true }
        refused.add(1, ordering: .relaxed)
        return false
    }
}

/// The bytes that one replica takes from a share; they are returned when this object is released.
package final class MemoryCharge {
    package let share: MemoryShare
    package var bytes = 0 {
        didSet { if bytes != oldValue { share.used.add(bytes - oldValue, ordering: .relaxed) } }
    }

    package init(to share: MemoryShare) { self.share = share }

    deinit { share.used.subtract(bytes, ordering: .relaxed) }
}
