/// A set of numbers in the order of their insertion; every operation takes constant time.
package struct OldestFirst: Sendable {
    private var links: [Int: (older: Int?, newer: Int?)] = [:]
    package private(set) var oldest: Int?
    private var newest: Int?

    package init() {}

    package var count: Int { links.count }

    /// Makes `key` the newest, whether or not it was there.
    package mutating func append(_ key: Int) {
        remove(key)
        links[key] = (newest, nil)
        if let newest { links[newest]?.newer = key } else { oldest = key }
        newest = key
    }

    /// False if it was not there.
    @discardableResult package mutating func remove(_ key: Int) -> Bool {
        guard let (older, newer) = links.removeValue(forKey: key) else { return false }
        if let older { links[older]?.newer = newer } else { oldest = newer }
        if let newer { links[newer]?.older = older } else { newest = older }
        return true
    }
}
