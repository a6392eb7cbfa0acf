import Platform

/// Keeps values while they are in use, without a timer.
///
/// A value is dropped by the second change of generation after its last use. A generation lasts
/// for `lifetime`, or until it has `limit` values.
package struct IdleCache<Key: Hashable, Value> {
    private let limit: Int
    private let lifetime: Nanoseconds
    private var current: [Key: Value] = [:]
    private var previous: [Key: Value] = [:]
    private var began = MonotonicTime(0)

    package init(limit: Int, lifetime: Nanoseconds) {
        (self.limit, self.lifetime) = (limit, lifetime)
    }

    package mutating func value(of key: Key, at now: MonotonicTime, make: () -> Value) -> Value {
        if now - began >= lifetime || current.count >= limit {
            (previous, current, began) = (current, [:], now)
        }
        if let known = current[key] { return known }
        let value = previous.removeValue(forKey: key) ?? make()
        current[key] = value
        return value
    }

    @discardableResult
    package mutating func remove(_ key: Key) -> Value? {
        current.removeValue(forKey: key) ?? previous.removeValue(forKey: key)
    }
}
