import ClusterMetadata
import KafkaClient
import KafkaWire
import Platform
import Security

/// One change of one resource, which the cluster makes as a whole or not at all.
struct Step {
    enum Change {
        case createTopic(ResourceState)
        case addPartitions(total: Int32)
        case configure([ConfigChange])
        case deleteTopic
        case setQuotas([(key: QuotaKey, value: Double?)])
        case addAcl(AclBinding)
        case removeAcl(AclBinding)
        case setPassword
    }

    /// The order of changes, in which every state allows only what the first or the last allows.
    ///
    /// Topics are deleted before any access opens, and users can log in only once their ACLs are
    /// final. Queues precede topics' keys, so that they hold their jobs when retention shortens.
    enum Phase: Comparable, CaseIterable {
        case addDenials, createTopics, configureQueues, configureTopics, addPartitions, deleteTopics
        case setQuotas, addAllows, removeAllows, removeDenials, setPasswords
    }

    let resource: ResourceName
    let change: Change
    /// The resource before the first step.
    let old: ResourceState
    /// What an operator should know before confirming it.
    var warning: String?

    var phase: Phase {
        switch change {
        case .createTopic: .createTopics
        case .addPartitions: .addPartitions
        case .configure: resource.kind == .topic ? .configureTopics : .configureQueues
        case .deleteTopic: .deleteTopics
        case .setQuotas: .setQuotas
        case .addAcl(let acl): acl.permission == .deny ? .addDenials : .addAllows
        case .removeAcl(let acl): acl.permission == .deny ? .removeDenials : .removeAllows
        case .setPassword: .setPasswords
        }
    }

    var acl: AclBinding? {
        switch change {
        case .addAcl(let acl), .removeAcl(let acl): acl
        default: nil
        }
    }

    /// Whether it gives a topic an `iceberg.mode`, which needs Read.
    var exportsRecords: Bool {
        switch change {
        case .createTopic(let new):
            new.config.contains { TableSettings.exports(key: $0.key, value: $0.value) }
        case .configure(let changes):
            changes.contains { TableSettings.exports(key: $0.key, value: $0.value) }
        default: false
        }
    }

    /// The steps from `old`, which is `nil` if the cluster has nothing of the resource, to `new`.
    static func all(
        of resource: ResourceName,
        from old: ResourceState?,
        to new: ResourceState
    ) -> [Step] {
        guard old != nil || resource.kind != .topic else {
            return [Step(resource: resource, change: .createTopic(new), old: .init())]
        }
        let old = old ?? .init()
        var changes: [Change] = []
        if let total = new.partitions, total != old.partitions {
            changes.append(.addPartitions(total: total))
        }
        let keys = Set(old.config.keys).subtracting(ClusterState.throttleKeys).union(
            new.config.keys
        )
        .filter { old.config[$0] != new.config[$0] }.sorted()
        if !keys.isEmpty { changes.append(.configure(keys.map { ($0, new.config[$0]) })) }
        let quotas = QuotaKey.allCases.filter { old.quotas[$0] != new.quotas[$0] }
        if !quotas.isEmpty { changes.append(.setQuotas(quotas.map { ($0, new.quotas[$0]) })) }
        // As one loop with a condition, this crashes the optimizer of Swift 6.3.
        let added = new.acls.subtracting(old.acls).map { ($0.sentence, Change.addAcl($0)) }
        let removed = old.acls.subtracting(new.acls).map { ($0.sentence, Change.removeAcl($0)) }
        changes += (added + removed).sorted { $0.0 < $1.0 }.map(\.1)
        if new.hasPassword, !old.hasPassword { changes.append(.setPassword) }
        return changes.map { Step(resource: resource, change: $0, old: old) }
    }

    /// A row for each changed field; the column of warnings is there only if some step has one.
    static func table(_ steps: [Step]) -> Table {
        let warns = steps.contains { $0.warning != nil }
        let columns = ["action", "kind", "name", "field", "old_value", "value"]
        var table = Table(columns + (warns ? ["warning"] : []))
        for step in steps {
            let (kind, name) = (
                Cell.text(step.resource.kind.rawValue), Cell.name(step.resource.name)
            )
            for (index, row) in step.rows.enumerated() {
                let cells = [
                    .text(row.action), kind, name, .text(row.field), .name(row.old), .name(row.new),
                ]
                table.append(cells + (warns ? [.text(index == 0 ? step.warning : nil)] : []))
            }
        }
        return table
    }

    /// A list for a person, with each warning below its step.
    static func lines(_ steps: [Step]) -> [String] {
        steps.flatMap { step -> [String] in
            step.sentences.map(listItem) + (step.warning.map { ["    " + $0] } ?? [])
        }
    }

    /// A sentence for each changed field, or one for a new topic.
    var sentences: [String] {
        func sentence(_ key: String, _ old: String?, _ new: String?) -> String {
            let (from, to) = (old.map { spoken($0, of: key) }, new.map { spoken($0, of: key) })
            guard let to else { return "Unset \(key) of \(resource), which is \(from ?? "unset")." }
            guard let from else { return "Set \(key) of \(resource) to \(to)." }
            return "Change \(key) of \(resource) from \(from) to \(to)."
        }
        switch change {
        case .createTopic(let new):
            let partitions = new.partitions.map { counted($0, "partition") }
            let replicas = new.replicas.map { "a replication factor of \($0)" }
            let layout = [
                partitions ?? "the default number of partitions",
                replicas ?? "the default replication factor",
            ]
            let keys = new.config.sorted { $0.key < $1.key }.map { "\($0)=\($1.wireText)" }
            return ["Create \(resource) with \(andList(layout + keys))."]
        case .addPartitions(let total):
            let from = old.partitions.map { " from \($0)" } ?? ""
            return ["Raise the partitions of \(resource)\(from) to \(total)."]
        case .configure(let changes): return changes.map { sentence($0, old.config[$0], $1) }
        case .deleteTopic: return ["Delete \(resource)."]
        case .setQuotas(let changes):
            return changes.map { sentence($0.rawValue, old.quotas[$0]?.plainText, $1?.plainText) }
        case .addAcl(let acl): return ["Add an ACL for \(resource): \(acl.sentence)."]
        case .removeAcl(let acl): return ["Remove an ACL of \(resource): \(acl.sentence)."]
        case .setPassword: return ["Set the password of \(resource)."]
        }
    }

    private func spoken(_ value: String, of key: String) -> String {
        value.isEmpty ? "empty" : ConfigUnits.spoken(value.wireText, of: key)
    }

    private typealias Row = (action: String, field: String?, old: String?, new: String?)

    private var rows: [Row] {
        func row(_ field: String, _ old: String?, _ new: String?) -> Row {
            (old == nil ? "add" : new == nil ? "remove" : "change", field, old, new)
        }
        switch change {
        case .createTopic(let new):
            var fields = [
                ("partitions", new.partitions.map(String.init) ?? "(default)"),
                ("replicas", new.replicas.map(String.init) ?? "(default)"),
            ]
            fields += new.config.sorted { $0.key < $1.key }.map { ($0, $1) }
            return fields.map { ("create", $0, nil, $1) }
        case .addPartitions(let total):
            return [row("partitions", old.partitions.map(String.init), "\(total)")]
        case .configure(let changes): return changes.map { row($0, old.config[$0], $1) }
        case .deleteTopic: return [("delete", nil, nil, nil)]
        case .setQuotas(let changes):
            return changes.map { row($0.rawValue, old.quotas[$0]?.plainText, $1?.plainText) }
        case .addAcl(let acl): return [row("acl", nil, acl.sentence)]
        case .removeAcl(let acl): return [row("acl", acl.sentence, nil)]
        case .setPassword: return [row("password", nil, "[hidden]")]
        }
    }
}
