import Backup
import ClusterMetadata
import ObjectStorage
import Platform

/// The lines that `restore` prints.
enum RestoreReport {
    static func list(_ points: [RestorePreparation.Listed]) -> [String] {
        let rows = points.map { listed in
            switch listed.root {
            case .success(let point):
                [
                    "\(point.id)", UTCText.iso8601(milliseconds: point.time.rawValue),
                    "\(point.nodeCount)",
                    "\(point.topics.count)",
                    "\(point.topics.reduce(0) { $0 &+ $1.byteCount })",
                ]
            case .failure(let error): ["\(listed.id)", "-", "-", "-", "-", "\(error)"]
            }
        }
        return table([["ID", "TIME", "NODES", "TOPICS", "BYTES"]] + rows)
    }

    static func plan(_ plan: RestorePlan) -> [String] {
        let point = plan.point
        let rows = point.topics.map { topic in
            let remark =
                topic.byteCount == 0
                ? "not tiered: restored without records"
                : "not tiered: restored without the records after its last upload"
            return [topic.name, "\(topic.partitions)", "\(topic.byteCount)"]
                + (topic.isTiered ? [] : [remark])
        }
        let nodes = point.nodeCount == 1 ? "1 node" : "\(point.nodeCount) nodes"
        let time = UTCText.iso8601(milliseconds: point.time.rawValue)
        return [
            "recovery point \(point.id) of \(time), cluster \(point.clusterID), \(nodes)",
            "",
        ] + table([["NAME", "PARTITIONS", "BYTES"]] + rows) + security(of: plan)
            + defaults(of: point)
            + ["", "not restored:"] + plan.differences.lines
    }

    private static func security(of plan: RestorePlan) -> [String] {
        guard plan.userCount + plan.aclCount + plan.quotaEntityCount > 0 else { return [] }
        var remark = " (not restored)"
        if case .records = plan.users { remark = "" }
        return [
            "",
            "users: \(plan.userCount)\(remark), ACLs: \(plan.aclCount), entities with quotas:"
                + " \(plan.quotaEntityCount)",
        ]
    }

    private static func defaults(of point: RecoveryPoint) -> [String] {
        guard !point.logDefaults.isEmpty else { return [] }
        return ["", "defaults of the old nodes, restored unless the new nodes set them:"]
            + point.logDefaults.sorted { $0.key < $1.key }.map { "  \($0.key) = \($0.value)" }
    }

    static func warnings(
        _ plan: RestorePlan,
        now: ClusterTime,
        recoveryInterval: Milliseconds
    ) -> [String] {
        var warnings: [String] = []
        if let newest = plan.newest, (now - newest.time) / 2 < recoveryInterval {
            warnings.append(
                "the newest point is \(max(0, now - newest.time).wholeSeconds) s old, so its cluster may"
                    + " still run. The restored cluster leaves it alone; to replace it, stop it and"
                    + " run `chronik backup take-over` on the new one"
            )
        }
        for other in plan.alternatives {
            warnings.append(
                "another cluster shares the prefix, and its newest point is of"
                    + " \(UTCText.iso8601(milliseconds: other.time.rawValue)); if that is the one to"
                    + " continue, use --point \(other.id)"
            )
        }
        return warnings
    }

    /// The first row has the headings; a cell beyond them is a remark.
    private static func table(_ rows: [[String]]) -> [String] {
        let widths = rows[0].indices.map { column in rows.map(\.[column].count).max() ?? 0 }
        return rows.map { row in
            row.enumerated().map { column, cell in
                let padding = column == row.count - 1 ? 0 : widths[column] - cell.count
                return cell + String(repeating: " ", count: padding)
            }.joined(separator: "  ")
        }
    }
}
