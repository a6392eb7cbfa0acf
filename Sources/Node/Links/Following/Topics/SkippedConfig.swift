import ClusterMetadata

/// A value of a source's topic that its mirror does not get.
struct SkippedConfig: Equatable, CustomStringConvertible {
    /// With another value of one of these, the mirror may drop records that the source keeps.
    private static let keepingKeys: Set = [
        "cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms",
        "min.compaction.lag.ms",
    ]

    let key: String
    let value: String
    let reason: String

    var description: String { "\(key)=\(value.prefix(100)): \(reason)" }

    func difference(of topic: String) -> Difference {
        let loses = Self.keepingKeys.contains(key)
        return Difference(
            .topic,
            "\(topic)/\(key.prefix(100))",
            loses ? .loses : .differs,
            .decision,
            LinkError("topic \(topic) does not get \(self)").description,
            remedy: loses ? "give the source's topic a value that this cluster takes" : ""
        )
    }

    /// Names a harmless key once, since a source may set it on every topic.
    static func merging(_ differences: [Difference]) -> [Difference] {
        func key(of one: Difference) -> Substring? {
            one.stops ? nil : one.name.firstIndex(of: "/").map { one.name[$0...] }
        }
        var byKey = Dictionary(grouping: differences, by: key)
        return differences.compactMap { one in
            guard let key = key(of: one) else { return one }
            guard let all = byKey.removeValue(forKey: key) else { return nil }
            guard all.count > 1 else { return one }
            let detail = "\(one.detail); likewise \(all.count - 1) more"
            return Difference(.topic, "*\(key)", one.effect, one.resolution, detail)
        }
    }
}
