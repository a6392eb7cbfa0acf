import Platform

/// What a simulated member subscribes to.
struct MemberSubscription {
    /// Patterns, with the prefixes of the workload's topics that each matches.
    ///
    /// The operator creates, grows and deletes the topics `x1`, `x2` and so on. `t` matches no whole
    /// name.
    private static let patterns: [(text: String, prefixes: [String])] = [
        ("t[0-9]+", ["t0", "t1", "t2"]), ("t[01]", ["t0", "t1"]), (#"x\d+|t0"#, ["x", "t0"]),
        ("t", []),
    ]

    let names: [String]
    /// Empty for none.
    let pattern: String
    private let prefixes: [String]

    init(all topics: [String]) { (names, pattern, prefixes) = (topics, "", []) }

    /// Most subscriptions name all topics, so that members compete for partitions.
    init(of topics: [String], allowsPattern: Bool, _ generator: inout ClusterGenerator) {
        let hasPattern = allowsPattern && generator.chance(1, in: 3)
        let drawn = Self.patterns[generator.below(Self.patterns.count)]
        (pattern, prefixes) = hasPattern ? drawn : ("", [])
        if hasPattern && generator.chance(2, in: 3) {
            names = []
        } else {
            names = generator.chance(2, in: 3) ? topics : [topics[generator.below(topics.count)]]
        }
    }

    func includes(_ topic: String) -> Bool {
        names.contains(topic) || prefixes.contains { topic.hasPrefix($0) }
    }
}
