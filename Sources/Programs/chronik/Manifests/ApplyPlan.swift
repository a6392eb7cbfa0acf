import Bytes
import ClusterMetadata
import Glibc
import KafkaClient
import KafkaMessages
import Platform
import Security
import YAML

/// A comparison that has passed every check, with what its steps would lose.
struct ApplyPlan {
    private let comparison: Comparison
    private let client: BatchClient
    private var steps: [Step]
    private var passwords: [String: [UInt8]] = [:]
    /// The sentences about `--prune` in the summary.
    private var pruning = ""
    private var differences: [Difference] = []
    private var undoHints: [UndoHint] = []
    /// The documents that bring back what `--prune` removes and the cluster's undo does not keep.
    private var backup: (path: String, text: String)?

    /// As in `3 resources`.
    var extent: String { counted(Set(steps.map(\.resource)).count, "resource") }

    var plan: Plan {
        let summary = "Change \(extent), in this order." + pruning
        return Plan(summary, steps: Step.table(steps), differences: differences)
            .worded(as: [summary] + Step.lines(steps))
    }

    /// Changes nothing.
    init(_ comparison: Comparison, _ client: BatchClient) async throws {
        (self.comparison, self.client, steps) = (comparison, client, comparison.steps)
        let files = comparison.files
        for user in steps.filter({ $0.phase == .setPasswords }).compactMap({
            files.all[$0.resource]
        }) {
            _ = client.failures.passes {
                passwords[user.name.name] = try user.password?.read(
                    for: user,
                    in: files,
                    client.context
                )
            }
        }
        checkNewNames()
        try await checkGroups()
        let trial = StepRequests(mode: .validate, comparison: comparison, client: client)
        for phase in Step.Phase.allCases { try await trial.send(phase) }
        try client.failures.check()
        try await CallerRights(comparison: comparison, client: client).check()
        try await planDeletions()
        try planBackup()
        for (index, step) in steps.enumerated() {
            client.context.output.progress("planning", done: Int64(index), of: Int64(steps.count))
            steps[index].warning = try await warning(of: step)
        }
    }

    /// The cluster refuses the second of such a pair only once the first exists.
    private func checkNewNames() {
        var seen: [String: ResourceName] = [:]
        for topic in steps.filter({ $0.phase == .createTopics }).map(\.resource) {
            guard let other = seen.updateValue(topic, forKey: topic.name.replacing(".", with: "_")),
                let document = comparison.files.all[topic]?.document
            else { continue }
            let remedy = "rename one; names may not differ only in . and _"
            client.failures.add(
                document.error("describes \(topic), which collides with \(other)", remedy)
            )
        }
    }

    /// As for `acl grant`, a denial that can match nobody is refused.
    private func checkGroups() async throws(CommandError) {
        let added = steps.compactMap { if case .addAcl(let acl) = $0.change { acl } else { nil } }
        let deniesToGroup = added.contains { $0.principal.isGroup && $0.permission == .deny }
        for flaw in await AclFlaw.ofGroups(in: added, at: client.cluster) {
            guard !flaw.matchesNothing || !deniesToGroup else {
                throw CommandError(
                    "the denials for groups would deny nothing: \(flaw.message)",
                    remedy: flaw.remedy
                )
            }
            client.context.output.warn(flaw.warning)
        }
    }

    private mutating func planDeletions() async throws {
        let names = steps.filter { $0.phase == .deleteTopics }.map(\.resource.name)
        guard !names.isEmpty else { return }
        let undo = await UndoHint(for: .topics(names), client.context)
        guard undo.forecast?["outcome"]?.stringValue == "kept" else {
            // The cluster may still be deleting for a run that was killed.
            let asked = Set(names.map { ResourceName(kind: .topic, name: $0) })
            let left = try await ClusterState(of: asked, and: [], client).resources
            steps.removeAll { $0.phase == .deleteTopics && left[$0.resource] == nil }
            guard left.count == names.count else { return try await planDeletions() }
            throw CommandError(
                "--prune deletes topics only if that can be undone, and would delete"
                    + " \(abridged(names)).\(undo.sentence)",
                remedy: "remove the cause, narrow the pattern, or use `chronik topic delete`"
            )
        }
        let topics = names.compactMap { comparison.cluster.topics[$0].flatMap(TopicInfo.init) }
        let loss = await LossQueries(client: client).ofDeleting(topics)
        pruning += " Delete \(counted(names.count, "topic")) with all records."
        pruning += loss.records.text + undo.sentence
        differences += loss.differences
        undoHints.append(undo)
    }

    private mutating func planBackup() throws(CommandError) {
        let changed = Set(steps.map(\.resource))
        let documents = comparison.pruned.filter { $0.kind != .topic && changed.contains($0) }.map {
            var state = comparison.cluster.resources[$0] ?? .init()
            // The password stays, so the way back must not ask for one.
            state.hasPassword = false
            return YAMLWriter.document(Manifest.json(of: $0, state))
        }
        guard !documents.isEmpty else { return }
        let context = client.context
        let home = context.environment["HOME"].map { $0 + "/.local/state" }
        guard let folder = context.environment["XDG_STATE_HOME"] ?? home else {
            throw CommandError("--prune cannot save what it removes", remedy: "set XDG_STATE_HOME")
        }
        let time = context.loop.clock.wallMilliseconds
        let path = "\(folder)/chronik/pruned-\(time)-\(getpid()).yaml"
        backup = (path, documents.joined())
        pruning +=
            " The ACLs, quotas and queue settings that --prune removes are first saved in \(path)."
    }

    private mutating func warning(of step: Step) async throws -> String? {
        switch step.change {
        case .createTopic(let new):
            let caching = CachingRisk(replicas: new.replicas.map(Int.init), client.context) {
                new.config[$0]
            }
            return Self.joined(
                caching?.text,
                ReplicationPath.warning(from: nil, to: new.config[ReplicationPath.key]),
                TableSettings.accessWarning(from: nil, to: new.config[TableSettings.modeKey.name])
            )
        case .addPartitions:
            return
                "This cannot be undone, and producers will send existing keys to other partitions."
        case .configure(let changes): return try await warning(of: changes, to: step.resource)
        case .removeAcl(let acl) where acl.permission == .deny: return "This can open access."
        default: return nil
        }
    }

    /// What `config set` says about the same changes.
    private mutating func warning(
        of changes: [ConfigChange],
        to name: ResourceName
    ) async throws -> String? {
        let isRisky = changes.contains { DeletingKeys.contains($0.key) }
        let path = changes.first { $0.key == ReplicationPath.key }
        let affectsCaching = changes.contains {
            $0.key == TopicWriteCaching.key || $0.key.hasPrefix("flush.")
        }
        let affectsTable = changes.contains { $0.key.hasPrefix(TableSettings.keyPrefix) }
        guard isRisky || path != nil || affectsCaching || affectsTable else { return nil }
        let resource: ConfigResource = name.kind == .topic ? .topic(name.name) : .group(name.name)
        let entries = try await resource.read(from: client.cluster)
        let effect = await ConfigEffect(of: changes, to: resource, entries, client)
        differences += effect.differences
        if let undo = effect.undo { undoHints.append(undo) }
        let old = entries.first { $0.key == ReplicationPath.key }?.value
        let tableRisk = TableRisk(of: changes, entries)
        return Self.joined(
            (effect.deletes ? "This can delete records." : "") + effect.text,
            await CachingRisk(after: changes, to: resource, entries, client)?.text,
            tableRisk.access,
            tableRisk.loss,
            path.flatMap {
                ReplicationPath.warning(from: old, to: resource.value(after: $0, in: entries))
            }
        )
    }

    private static func joined(_ sentences: String?...) -> String? {
        let text = sentences.compactMap(\.self).joined(separator: " ").trimmed
        return text.isEmpty ? nil : String(text)
    }

    /// Stops after the first phase with a failure, since later ones rely on it.
    func perform() async throws {
        let context = client.context
        if let (path, text) = backup {
            do {
                try context.platform.files.createDirectory(FileSystem.parent(of: path))
                try context.platform.files.replaceAtomically(path, with: ByteSlice(text))
            } catch {
                throw CommandError(
                    "nothing was changed: \(error)",
                    remedy: "set XDG_STATE_HOME to a writable folder"
                )
            }
            context.output.note("To bring back what is saved: chronik apply -f \(path)")
        }
        let requests = StepRequests(
            mode: .perform(passwords: passwords),
            comparison: comparison,
            client: client
        )
        do {
            for phase in Step.Phase.allCases {
                try await requests.send(phase)
                try client.failures.check()
            }
        } catch {
            context.output.note(
                "The plan was not completed; the next `chronik apply` continues it."
            )
            throw error
        }
        for hint in undoHints { await hint.print() }
    }
}
