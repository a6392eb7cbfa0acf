/// The offset commits in flight, and the readers that wait for them.
struct CommitsUnderWay {
    private struct OfGroup {
        /// In arrival order.
        var commits: ArraySlice<UInt64> = []
        /// Each with the last commit that came before it.
        var readers: [(token: ReplyToken, last: UInt64)] = []
    }

    private var groups: [String: OfGroup] = [:]
    private var count: UInt64 = 0

    func hasAny(of group: String) -> Bool { groups[group] != nil }

    var sortedGroups: [String] { groups.keys.sorted() }

    /// - Returns: The id to pass to ``end(_:of:)``.
    mutating func begin(of group: String) -> UInt64 {
        count += 1
        groups[group, default: OfGroup()].commits.append(count)
        return count
    }

    /// - Returns: The readers that have no more commits to wait for.
    mutating func end(_ commit: UInt64, of group: String) -> [ReplyToken] {
        guard var left = groups.removeValue(forKey: group) else {
            preconditionFailure("commit \(commit) has ended, but \(group) has none in flight")
        }
        if left.commits.first == commit {
            left.commits.removeFirst()
        } else {
            left.commits.removeAll { $0 == commit }
        }
        guard let first = left.commits.first else { return left.readers.map(\.token) }
        let ready = left.readers.prefix { $0.last < first }
        left.readers.removeFirst(ready.count)
        groups[group] = left
        return ready.map(\.token)
    }

    /// Whether a reader has to wait, until ``end(_:of:)`` returns it.
    mutating func delay(_ reader: ReplyToken, of group: String) -> Bool {
        guard let last = groups[group]?.commits.last else { return false }
        groups[group]?.readers.append((reader, last))
        return true
    }
}
