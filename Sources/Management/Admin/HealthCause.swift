import Platform

/// Issues that one sentence explains, such as all partitions that miss the same node.
struct HealthCause {
    typealias Issue = ClusterHealth.Issue

    /// The limit on listed causes, and on listed single issues.
    private static let maxListed = 100
    /// The limit on the partitions or topics that a cause names.
    private static let maxNamed = 10
    static let oneReplica = "one replica, so one node's failure stops or loses a partition"
    static let twoReplicas =
        "two replicas, which tolerate no failure because a majority is both; add a third with"
        + " `chronik cluster reassign`"
    static let awaitedReplicas =
        "all replicas, because some stopped uncleanly with cached writes; start their nodes, or"
        + " give them up with `chronik cluster elect --accept-data-loss`"

    /// Never empty.
    private var issues: [Issue]

    /// Sorts the worst issues first, and among equals internal topics last; the sort is stable.
    ///
    /// By convention, the names of internal topics begin with an underscore.
    static func ordered(_ issues: [Issue]) -> [Issue] {
        issues.map { ($0, 2 * $0.rank + ($0.topic?.utf8.first == UInt8(ascii: "_") ? 1 : 0)) }
            .sorted { $0.1 < $1.1 }.map(\.0)
    }

    /// Groups issues by cause, the worst first.
    static func group(_ issues: [Issue]) -> [HealthCause] {
        var causes: [HealthCause] = []
        var indices: [String: Int] = [:]
        for issue in ordered(issues) {
            let key = issue.member?.predicate
            if let key, let index = indices[key] {
                causes[index].issues.append(issue)
            } else {
                if let key { indices[key] = causes.count }
                causes.append(HealthCause(issues: [issue]))
            }
        }
        return Array(causes.prefix(maxListed))
    }

    /// The first issues, with at least one of each cause.
    static func examples(of causes: [HealthCause]) -> [Issue] {
        var spare = maxListed - causes.count
        return causes.flatMap { cause in
            let taken = cause.issues.prefix(1 + spare)
            spare -= taken.count - 1
            return taken
        }
    }

    var json: JSONValue {
        .object([
            "kind": .string(issues[0].kind), "node": .optional(issues[0].node),
            "count": .integer(issues.count), "message": .string(message),
            "runbook": Self.runbook(of: issues[0].kind),
        ])
    }

    /// The address of a kind's runbook in the console, relative to the admin port.
    static func runbook(of kind: String) -> JSONValue { .string("/#/runbooks/" + kind) }

    private var message: String {
        guard issues.count > 1, let predicate = issues[0].member?.predicate else {
            return issues[0].message
        }
        let names = issues.prefix(Self.maxNamed).compactMap { $0.member?.name }
        let rest = issues.count > names.count ? " and \(issues.count - names.count) more" : ""
        let text = "\(issues.count) \(predicate): \(names.joined(separator: ", "))\(rest)"
        guard case .oneReplica(let topic, let nodes) = issues[0] else { return text }
        return "\(text); \(ClusterHealth.replicationRemedy(topic: topic, nodes: nodes))"
    }
}

extension ClusterHealth.Issue {
    /// Unreadable records come first, then threats to records, then lost redundancy.
    fileprivate var rank: Int {
        switch self {
        case .leaderless, .awaitsReplicas: 0
        case .damaged, .cachedWriteLoss: 1
        case .condition: 2
        case .offline: 3
        case .diskFull: 4
        case .logFailed, .logFull, .hasOffline, .keptTopic, .endedEarly, .other: 5
        case .nodeDown: 6
        case .objectStore: 7
        case .underReplicated: 8
        case .oneReplica: 9
        case .twoReplicas: 10
        }
    }

    var topic: String? {
        switch self {
        case .leaderless(let topic, _), .underReplicated(let topic, _, _),
            .offline(_, let topic, _), .oneReplica(let topic, _), .twoReplicas(let topic),
            .awaitsReplicas(let topic, _), .cachedWriteLoss(let topic, _, _),
            .keptTopic(let topic, _), .endedEarly(let topic, _, _):
            topic
        case .damaged(_, let records): records.topic
        case .nodeDown, .diskFull, .objectStore, .condition, .logFailed, .logFull, .hasOffline,
            .other:
            nil
        }
    }

    var memberName: String? { member?.name }

    var node: Int32? {
        switch self {
        case .nodeDown(let node), .diskFull(let node), .offline(let node, _, _),
            .damaged(let node, _), .condition(let node, _, _, _):
            node
        case .objectStore(let node, _): node
        case .leaderless, .underReplicated, .oneReplica, .twoReplicas, .awaitsReplicas,
            .cachedWriteLoss, .logFailed, .logFull, .hasOffline, .keptTopic, .endedEarly, .other:
            nil
        }
    }

    /// The predicate that the issue shares with the others of its cause, and its own name.
    fileprivate var member: (predicate: String, name: String)? {
        switch self {
        case .leaderless(let topic, let partition):
            return ("partitions have no leader", "\(topic)-\(partition)")
        case .underReplicated(let topic, let partition, let missing):
            let nodes = missing.sorted().map { "node \($0)" }.joined(separator: ", ")
            return ("partitions are not in sync on \(nodes)", "\(topic)-\(partition)")
        case .offline(let node, let topic, let partition):
            return (
                "replicas are offline on node \(node), whose log says why", "\(topic)-\(partition)"
            )
        case .damaged(let node, let records):
            let name = "\(records.topic)-\(records.partition) at \(records.offsets.lowerBound)"
            return ("ranges of records are damaged on node \(node)", name)
        case .oneReplica(let topic, _): return ("topics have \(HealthCause.oneReplica)", topic)
        case .endedEarly(let topic, let act, let reason):
            return ("acts became final early (\(reason))", "\(topic) (act \(act))")
        case .twoReplicas(let topic): return ("topics have \(HealthCause.twoReplicas)", topic)
        case .awaitsReplicas(let topic, let partition):
            return ("partitions wait for \(HealthCause.awaitedReplicas)", "\(topic)-\(partition)")
        case .cachedWriteLoss(let topic, let partition, let losses):
            return (
                "partitions may have lost cached records",
                "\(topic)-\(partition) \(losses.place)"
            )
        case .nodeDown, .diskFull, .objectStore, .condition, .logFailed, .logFull, .hasOffline,
            .keptTopic, .other:
            return nil
        }
    }
}
