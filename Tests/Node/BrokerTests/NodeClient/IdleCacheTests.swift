import NodeClient
import Platform
import TestSupport
import Testing

struct IdleCacheTests {
    private var cache = IdleCache<String, Int64>(limit: 3, lifetime: 10)

    /// The time at which the key's value was made.
    private mutating func use(_ key: String, at time: Int64) -> Int64 {
        cache.value(of: key, at: MonotonicTime(time)) { time }
    }

    @Test mutating func `a value lasts while it is used, and not through two idle generations`() {
        for key in ["used", "idle"] { _ = use(key, at: 1) }
        for time: Int64 in [10, 20, 30] { expectEqual(use("used", at: time), 1) }
        expectEqual(use("idle", at: 30), 30)
    }

    @Test mutating func `many keys displace the unused ones within one lifetime`() {
        for key in ["used", "idle"] { _ = use(key, at: 1) }
        for number in 0..<6 {
            _ = use("\(number)", at: 2)
            expectEqual(use("used", at: 2), 1)
        }
        expectEqual(use("idle", at: 3), 3)
    }

    @Test mutating func `a removed value is gone from both generations`() {
        _ = (use("old", at: 1), use("new", at: 10))
        for key in ["old", "new"] {
            cache.remove(key)
            expectEqual(use(key, at: 11), 11)
        }
    }
}
