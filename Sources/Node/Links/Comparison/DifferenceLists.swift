import Admin
import ClusterMetadata
import Platform

extension [Difference] {
    /// Returns at most `limit` differences, the gravest first, plus a few that count the others.
    func limited(to limit: Int) -> [Difference] {
        let ordered =
            filter { $0.stops && $0.resolution != .waiting }
            + filter { $0.stops && $0.resolution == .waiting } + filter { !$0.stops }
        return ordered.prefix(limit)
            + Array(ordered.dropFirst(limit)).counted(as: "more", "are not listed")
    }

    /// Differences that the audience may not see by name are counted, so that it still sees what
    /// blocks it.
    func shown(to audience: LinkAudience) -> [Difference] {
        let hidden = filter { !audience.mayKnow($0.id) }
            .counted(as: "hidden", "need Describe on every topic and group")
        return (filter { audience.mayKnow($0.id) } + hidden).limited(to: 1_000)
    }

    var json: JSONValue { .array(map(\.json)) }

    /// Summarizes the differences, with one entry per kind, effect and resolution.
    private func counted(as name: String, _ predicate: String) -> [Difference] {
        func key(_ one: Difference) -> Difference {
            Difference(one.kind, name, one.effect, one.resolution, "")
        }
        var groups = Dictionary(grouping: self, by: key)
        return compactMap { one in
            groups.removeValue(forKey: key(one)).map {
                let detail = "differences of kind \(one.kind.rawValue) \(predicate): \($0.count)"
                return Difference(one.kind, name, one.effect, one.resolution, detail)
            }
        }
    }
}

extension LinkAudience {
    var isRestricted: Bool { if case .restricted = self { true } else { false } }

    func mayDescribe(_ topic: String) -> Bool {
        if case .restricted(let mayDescribe) = self { mayDescribe(topic) } else { true }
    }

    /// A restricted audience knows only the differences that are about one topic and name no other.
    func mayKnow(_ id: String) -> Bool {
        guard isRestricted else { return true }
        let parts = id.split(separator: ":", maxSplits: 1)
        guard parts.count == 2, let kind = StateKind(rawValue: String(parts[0])),
            [.records, .topic, .producers, .table].contains(kind)
        else { return false }
        let topic = String(parts[1].prefix { $0 != "/" })
        return ![Difference.wholeKind, "*", "more"].contains(topic) && mayDescribe(topic)
    }
}
