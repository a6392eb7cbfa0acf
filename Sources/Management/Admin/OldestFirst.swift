/// Values by key, in the order of their insertion; every operation takes constant time.
package struct OldestFirst<Key: Hashable, Value> {
    private var links: [Key: (older: Key?, value: Value, newer: Key?)] = [:]
    private var oldestKey: Key?
    private var newestKey: Key?

    package init() {}

    package var count: Int { links.count }

    package var oldest: (key: Key, value: Value)? {
        oldestKey.flatMap { key in links[key].map { (key, $0.value) } }
    }

    /// Makes `key` the newest, whether or not it was there.
    package mutating func append(_ value: Value, for key: Key) {
        remove(key)
        links[key] = (newestKey, value, nil)
        if let newestKey { links[newestKey]?.newer = key } else { oldestKey = key }
        newestKey = key
    }

    @discardableResult package mutating func remove(_ key: Key) -> Value? {
        guard let (older, value, newer) = links.removeValue(forKey: key) else { return nil }
        if let older { links[older]?.newer = newer } else { oldestKey = newer }
        if let newer { links[newer]?.older = older } else { newestKey = older }
        return value
    }
}

extension OldestFirst: Sendable where Key: Sendable, Value: Sendable {}
