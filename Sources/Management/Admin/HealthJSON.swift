import Platform

extension ClusterHealth {
    /// The number of issues per kind; the kinds of conditions are listed only while they hold.
    package var counts: [(name: String, value: Int)] {
        var counts: [(name: String, value: Int)] = [
            "leaderless", "under_replicated", "node_down", "disk_full", "other", "offline",
            "damaged", "object_store",
        ].map { ($0, $0 == "damaged" ? unlistedDamage : 0) }
        for issue in issues {
            if let index = counts.firstIndex(where: { $0.name == issue.kind }) {
                counts[index].value += 1
            } else {
                counts.append((issue.kind, 1))
            }
        }
        return counts
    }

    /// Counts every issue, and explains those that the caller may see.
    func json(for caller: AdminCaller) -> JSONValue {
        let causes = HealthCause.group(caller.visible(issues))
        let visibleWarnings = caller.visible(warnings)
        let risks = HealthCause.group(visibleWarnings)
        let groups = HealthGroup.group(issues, in: self)
        return .object([
            "healthy": .bool(isHealthy),
            "counts": .object(counts.map { ($0.name, .integer($0.value)) }),
            "reasons": .array(HealthCause.examples(of: causes).map(\.json)),
            "causes": .array(causes.map(\.json)),
            "warnings": .array(risks.map(\.json)),
            "grouped": .object([
                "error_count": .integer(groups.count),
                "errors": HealthGroup.json(of: groups, for: caller),
                "warnings": HealthGroup.json(
                    of: HealthGroup.group(visibleWarnings, in: self),
                    for: caller
                ),
            ]),
        ])
    }
}

extension ClusterHealth.Issue {
    var kind: String {
        switch self {
        case .leaderless: "leaderless"
        case .underReplicated: "under_replicated"
        case .nodeDown: "node_down"
        case .diskFull: "disk_full"
        case .offline: "offline"
        case .damaged: "damaged"
        case .objectStore: "object_store"
        case .condition(_, let kind, _, _): kind
        case .oneReplica: "one_replica"
        case .endedEarly: ClusterHealth.endedEarlyKind
        case .twoReplicas: "two_replicas"
        case .awaitsReplicas: "awaits_replicas"
        case .cachedWriteLoss: "cached_write_loss"
        case .logFailed, .logFull, .hasOffline, .keptTopic, .other: "other"
        }
    }

    var json: JSONValue {
        var members: [(name: String, value: JSONValue)] = [("kind", .string(kind))]
        switch self {
        case .leaderless(let topic, let partition), .awaitsReplicas(let topic, let partition),
            .cachedWriteLoss(let topic, let partition, _):
            members += [("topic", .string(topic)), ("partition", .integer(partition))]
        case .underReplicated(let topic, let partition, let missing):
            members += [
                ("topic", .string(topic)), ("partition", .integer(partition)),
                ("missing", .array(missing.map { .integer($0) })),
            ]
        case .nodeDown(let node), .diskFull(let node), .condition(let node, _, _, _):
            members += [("node", .integer(node))]
        case .offline(let node, let topic, let partition):
            members += [
                ("node", .integer(node)), ("topic", .string(topic)),
                ("partition", .integer(partition)),
            ]
        case .damaged(let node, let records):
            let last: Int64 = records.offsets.upperBound - 1
            members += [
                ("node", .integer(node)), ("topic", .string(records.topic)),
                ("partition", .integer(records.partition)), ("file", .string(records.file)),
                ("first_offset", .optional(records.offsets.lowerBound)),
                ("last_offset", .optional(last)),
            ]
        case .objectStore(let node, _): members += [("node", .optional(node))]
        case .oneReplica(let topic, _), .twoReplicas(let topic), .endedEarly(let topic, _, _):
            members += [("topic", .string(topic))]
        case .logFailed, .logFull, .hasOffline, .keptTopic, .other: break
        }
        members.append(("message", .string(message)))
        return .object(members)
    }

    var message: String {
        switch self {
        case .leaderless(let topic, let partition): "\(topic)-\(partition) has no leader"
        case .underReplicated(let topic, let partition, let missing):
            "\(topic)-\(partition) is not in sync on "
                + missing.map { "node \($0)" }.joined(separator: ", ")
        case .nodeDown(let node): "node \(node) is down"
        case .diskFull(let node): "the disk of node \(node) is full"
        case .offline(let node, let topic, let partition):
            "the replica of \(topic)-\(partition) on node \(node) is offline; the node's log says why"
        case .damaged(let node, let records):
            "offsets \(records.offsets.lowerBound) to \(records.offsets.upperBound - 1) of"
                + " \(records.topic)-\(records.partition) are damaged in \(records.file) on node \(node)"
        case .objectStore(let node, let text): node.map { "node \($0): \(text)" } ?? text
        case .condition(let node, _, let text, _): "node \(node): \(text)"
        case .oneReplica(let topic, let nodes):
            "topic \(topic) has \(HealthCause.oneReplica); "
                + ClusterHealth.replicationRemedy(topic: topic, nodes: nodes)
        case .twoReplicas(let topic): "topic \(topic) has \(HealthCause.twoReplicas)"
        case .awaitsReplicas(let topic, let partition):
            "\(topic)-\(partition) waits for \(HealthCause.awaitedReplicas)"
        case .cachedWriteLoss(let topic, let partition, let losses):
            "\(topic)-\(partition) may have lost cached records \(losses.place)"
        case .endedEarly(let topic, let act, let reason):
            "act \(act) on topic \(topic) became final early (\(reason)), and cannot be undone"
        case .keptTopic(_, let description):
            "the \(description) has replicas that are not in sync or damaged, so its undo may lack"
                + " records"
        case .logFailed: ClusterHealth.failedLog
        case .logFull:
            "the write-ahead log is at its limit; produces wait until segments are written"
        case .hasOffline(let node): "node \(node) has partitions that are offline; its log says why"
        case .other(let text): text
        }
    }
}
