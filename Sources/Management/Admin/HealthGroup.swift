import Platform

/// One thing to repair, such as a node that is down, with the issues that follow from it.
///
/// An issue that several causes explain is in the group of each. Groups are formed and counted from
/// all issues, so ACLs hide names but never a consequence.
struct HealthGroup {
    typealias Issue = ClusterHealth.Issue

    private enum Cause: Hashable {
        /// One cause for all nodes that are down: a partition may lack its majority only because of
        /// several.
        case nodesDown
        case diskFull(Int32)
        case logFailed(Int32)
        case offline(Int32)
        case damaged(Int32)
        /// The node is up, and nothing is known to keep its replicas from catching up.
        case behind(Int32)
        case objectStore
        case link(String, kind: String)
        /// Issues without a known cause, grouped by kind, and by text if nodes report one.
        case unexplained(kind: String, text: String?)
    }

    /// Finds the causes of issues among the other issues.
    private struct Diagnosis {
        private let dependencies: [Issue: [Int32]]
        private var down: Set<Int32> = []
        private var unwritable: [Int32: Cause] = [:]
        /// The nodes with an offline replica, keyed by the partition's
        /// ``ClusterHealth/Issue/leaderless(topic:partition:)`` even if it has a leader.
        private var offline: [Issue: [Int32]] = [:]

        init(_ health: ClusterHealth) {
            dependencies = health.dependencies
            for issue in health.issues {
                switch issue {
                case .nodeDown(let node): down.insert(node)
                case .diskFull(let node): unwritable[node] = unwritable[node] ?? .diskFull(node)
                case .logFailed(let node): unwritable[node] = .logFailed(node)
                case .offline(let node, let topic, let partition):
                    offline[.leaderless(topic: topic, partition: partition), default: []]
                        .append(node)
                default: break
                }
            }
        }

        /// Never empty; a cause may be repeated.
        func causes(of issue: Issue) -> [Cause] {
            let found: [Cause] =
                switch issue {
                case .nodeDown: [.nodesDown]
                case .diskFull(let node): [.diskFull(node)]
                case .logFailed(let node): [.logFailed(node)]
                case .logFull(let node): unwritable[node].map { [$0] } ?? []
                case .offline(let node, _, _), .hasOffline(let node): [offlineCause(node)]
                case .damaged(let node, _): [.damaged(node)]
                case .objectStore: [.objectStore]
                case .leaderless(let topic, let partition),
                    .awaitsReplicas(let topic, let partition):
                    outages(of: .leaderless(topic: topic, partition: partition))
                case .underReplicated(let topic, let partition, let missing):
                    missing.flatMap {
                        causes(ofMissing: $0, in: .leaderless(topic: topic, partition: partition))
                    }
                case .condition(_, let kind, _, let link?) where kind.hasPrefix("link_"):
                    [.link(link, kind: kind)]
                case .other: outages(of: issue)
                case .oneReplica, .twoReplicas, .cachedWriteLoss, .keptTopic, .endedEarly,
                    .condition:
                    []
                }
            return found.isEmpty ? [Self.unexplained(issue)] : found
        }

        private static func unexplained(_ issue: Issue) -> Cause {
            switch issue {
            case .awaitsReplicas: .unexplained(kind: "leaderless", text: nil)
            case .condition(_, let kind, let text, _): .unexplained(kind: kind, text: text)
            case .endedEarly(_, _, let reason): .unexplained(kind: issue.kind, text: reason)
            case .other, .logFull: .unexplained(kind: issue.kind, text: issue.message)
            default: .unexplained(kind: issue.kind, text: nil)
            }
        }

        private func offlineCause(_ node: Int32) -> Cause {
            unwritable[node] == .logFailed(node) ? .logFailed(node) : .offline(node)
        }

        private func outages(of issue: Issue) -> [Cause] {
            let needed = dependencies[issue] ?? []
            if needed.contains(where: down.contains) { return [.nodesDown] }
            return needed.compactMap { unwritable[$0] } + (offline[issue] ?? []).map(offlineCause)
        }

        private func causes(ofMissing node: Int32, in leaderless: Issue) -> [Cause] {
            if down.contains(node) { return [.nodesDown] }
            if offline[leaderless]?.contains(node) == true { return [offlineCause(node)] }
            if let cause = unwritable[node] { return [cause] }
            // Without a leader there is nobody to catch up with.
            return dependencies[leaderless] == nil ? [.behind(node)] : causes(of: leaderless)
        }
    }

    /// The limit on listed groups, and on the consequences of each.
    private static let maxListed = 100
    /// The limit on the topics that a consequence names.
    private static let maxNamed = 10
    private static let hiddenDetails =
        "you may not describe every topic or group that this may name"

    private let cause: Cause
    /// Never empty; the worst first.
    private var issues: [Issue] = []

    /// Groups issues, and orders the groups by the worst issue of each.
    static func group(_ issues: [Issue], in health: ClusterHealth) -> [HealthGroup] {
        let diagnosis = Diagnosis(health)
        var groups: [HealthGroup] = []
        var indices: [Cause: Int] = [:]
        for issue in HealthCause.ordered(issues) {
            for cause in diagnosis.causes(of: issue) {
                let index = indices[cause] ?? groups.count
                if index == groups.count {
                    indices[cause] = index
                    groups.append(HealthGroup(cause: cause))
                }
                if groups[index].issues.last != issue { groups[index].issues.append(issue) }
            }
        }
        return groups
    }

    static func json(of groups: [HealthGroup], for caller: AdminCaller) -> JSONValue {
        .array(groups.prefix(maxListed).map { $0.json(visible: Set(caller.visible($0.issues))) })
    }

    private func json(visible: Set<Issue>) -> JSONValue {
        let summary = summary(visible: issues.filter(visible.contains))
        var parts: [[Issue]] = []
        var indices: [String: Int] = [:]
        for issue in issues where !summary.covers(issue) {
            let key =
                issue.predicate?.many
                ?? (visible.contains(issue) ? issue.text : issue.kind)
            if let index = indices[key] {
                parts[index].append(issue)
            } else {
                indices[key] = parts.count
                parts.append([issue])
            }
        }
        // Drops `hasOffline`, which a node of release 0.1.0 reports in place of the names.
        if issues.contains(where: { $0.kind == "offline" }) {
            parts.removeAll { if case .hasOffline = $0[0] { true } else { false } }
        }
        let consequences = parts.prefix(Self.maxListed).map { part in
            let topics = Self.topics(of: part.filter(visible.contains))
            return JSONValue.object([
                "kind": .string(part[0].kind), "count": .integer(part.count),
                "message": .string(Self.sentence(part, visible: part.filter(visible.contains))),
                "topics": .array(topics.prefix(Self.maxNamed).map { .string($0) }),
            ])
        }
        return .object([
            "kind": .string(summary.kind), "nodes": .array(nodes.map { .integer($0) }),
            "message": .string(summary.message),
            "remedy": .optional(summary.remedy),
            "runbook": HealthCause.runbook(of: summary.kind),
            "consequences": .array(consequences),
        ])
    }

    private var nodes: [Int32] {
        switch cause {
        case .nodesDown: Self.nodes(of: issues.filter { $0.kind == "node_down" })
        case .diskFull(let node), .logFailed(let node), .offline(let node), .damaged(let node),
            .behind(let node):
            [node]
        case .objectStore, .link, .unexplained: Self.nodes(of: issues)
        }
    }

    private struct Summary {
        let kind: String
        let message: String
        var remedy: String?
        /// Whether the message fully describes an issue, which is then not listed as a consequence.
        var covers: (Issue) -> Bool = { _ in false }
    }

    private func summary(visible: [Issue]) -> Summary {
        switch cause {
        case .nodesDown:
            let nodes = nodes
            let (it, id) = nodes.count == 1 ? ("it", "\(nodes[0])") : ("them", "NODE")
            return Summary(
                kind: "node_down",
                message: "\(Self.names(nodes)) \(nodes.count == 1 ? "is" : "are") down",
                remedy: "start \(it), or check the network; if a disk is lost, run"
                    + " `chronik cluster replace \(id)`",
                covers: { $0.kind == "node_down" }
            )
        case .diskFull(let node):
            return Summary(
                kind: "disk_full",
                message: Issue.diskFull(node: node).message,
                remedy: "enlarge the disk, delete topics, or shorten their retention; if a deletion"
                    + " frees no space there, restart the node",
                covers: { $0.kind == "disk_full" }
            )
        case .logFailed(let node):
            return Summary(
                kind: "other",
                message: "node \(node): \(ClusterHealth.failedLog)",
                remedy: "check the disk, and restart the node",
                covers: { $0 == .logFailed(node: node) }
            )
        case .offline(let node):
            return Summary(
                kind: "offline",
                message: "node \(node) has replicas that failed or could not be started",
                remedy: "see the node's log for the reason",
                covers: { $0 == .hasOffline(node: node) }
            )
        case .damaged(let node):
            return Summary(
                kind: "damaged",
                message: "node \(node) has damaged records that are not repaired yet",
                remedy:
                    "check its disk; the node repairs them from another copy if one is available"
            )
        case .behind(let node):
            return Summary(
                kind: "under_replicated",
                message: "node \(node) is up, but has not caught up",
                remedy:
                    "wait with `chronik cluster health --wait 5m`; if it lasts, check the node's"
                    + " disk, network and log"
            )
        case .objectStore where issues.count > 1:
            return Summary(kind: "object_store", message: "the object store cannot be fully used")
        case .link(let name, let kind) where issues.count > 1 && !visible.isEmpty:
            let state = kind == "link_failed" ? "has failed topics" : "is \(kind.dropFirst(5))"
            return Summary(
                kind: kind,
                message: "link \(name) \(state)",
                remedy: "see `chronik link status \(name)`"
            )
        case .unexplained("leaderless", _):
            return Summary(
                kind: "leaderless",
                message: "partitions cannot elect a leader",
                remedy: "check the network between their nodes; `chronik cluster elect --dry-run`"
                    + " shows which can go on from a survivor"
            )
        case .objectStore, .link, .unexplained: return summaryOfIssues(visible: visible)
        }
    }

    /// The summary of a group whose cause says no more than its issues.
    private func summaryOfIssues(visible: [Issue]) -> Summary {
        let message = Self.sentence(issues, visible: visible)
        var summary = Summary(kind: issues[0].kind, message: message, covers: { _ in true })
        if case .oneReplica(let topic, let nodes)? = visible.first {
            summary.remedy = ClusterHealth.replicationRemedy(topic: topic, nodes: nodes)
        }
        return summary
    }

    /// One sentence for issues that share a predicate or a text.
    private static func sentence(_ issues: [Issue], visible: [Issue]) -> String {
        guard let predicate = issues[0].predicate else {
            guard let first = visible.first else { return hiddenDetails }
            let nodes = nodes(of: visible)
            return nodes.count > 1 ? "\(names(nodes)): \(first.text)" : first.message
        }
        let subject = "\(issues.count) \(issues.count == 1 ? predicate.one : predicate.many)"
        let all = predicate.namesTopics ? topics(of: visible) : visible.compactMap(\.memberName)
        var rest = all.count > maxNamed ? ["\(all.count - maxNamed) more"] : []
        if visible.count < issues.count { rest.append("topics that you may not describe") }
        let named = all.isEmpty ? [] : [all.prefix(maxNamed).joined(separator: ", ")]
        return "\(subject): " + (named + rest).joined(separator: " and ")
    }

    private static func topics(of issues: [Issue]) -> [String] {
        var seen: Set<String> = []
        return issues.compactMap(\.topic).filter { seen.insert($0).inserted }
    }

    private static func nodes(of issues: [Issue]) -> [Int32] {
        Set(issues.compactMap(\.node)).sorted()
    }

    private static func names(_ nodes: [Int32]) -> String {
        guard let last = nodes.last, nodes.count > 1 else { return "node \(nodes.first ?? -1)" }
        return "nodes \(nodes.dropLast().map { "\($0)" }.joined(separator: ", ")) and \(last)"
    }
}

extension ClusterHealth.Issue {
    /// The words that follow the number of such issues, and whether topics are named in place of
    /// each.
    fileprivate var predicate: (one: String, many: String, namesTopics: Bool)? {
        switch self {
        case .leaderless: ("partition has no leader", "partitions have no leader", true)
        case .underReplicated:
            ("partition is under-replicated", "partitions are under-replicated", true)
        case .offline: ("replica is offline", "replicas are offline", false)
        case .damaged: ("range of records is damaged", "ranges of records are damaged", false)
        case .awaitsReplicas:
            (
                "partition waits for \(HealthCause.awaitedReplicas)",
                "partitions wait for \(HealthCause.awaitedReplicas)", false
            )
        case .cachedWriteLoss:
            (
                "partition may have lost cached records", "partitions may have lost cached records",
                false
            )
        case .endedEarly(_, _, let reason):
            (
                "act became final early (\(reason)), and cannot be undone",
                "acts became final early (\(reason)), and cannot be undone", true
            )
        case .keptTopic:
            (
                "topic that is kept for an undo has replicas that are not in sync or damaged",
                "topics that are kept for an undo have replicas that are not in sync or damaged",
                true
            )
        case .oneReplica:
            ("topic has \(HealthCause.oneReplica)", "topics have \(HealthCause.oneReplica)", true)
        case .twoReplicas:
            ("topic has \(HealthCause.twoReplicas)", "topics have \(HealthCause.twoReplicas)", true)
        case .nodeDown, .diskFull, .objectStore, .condition, .logFailed, .logFull, .hasOffline,
            .other:
            nil
        }
    }

    /// The message without the node that reports it.
    fileprivate var text: String {
        switch self {
        case .objectStore(_, let text), .condition(_, _, let text, _): text
        default: message
        }
    }
}
