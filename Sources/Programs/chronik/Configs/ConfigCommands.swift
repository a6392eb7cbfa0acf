import Arguments
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Security

enum ConfigGet: Command {
    static let keys = Positional(.name("KEY"), count: .any, "Only these keys [all].")
    static let changed = Flag("--changed", "Leave out the built-in defaults.")
    static let spec = CommandSpec(
        "get",
        "Shows values and where they come from.",
        parameters: [keys, changed] + ConfigResource.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let resource = try ConfigResource(context.arguments)
        let keys = context.arguments.all(keys)
        try await BatchClient.run(context) { client in
            var entries = try await resource.read(from: client.cluster)
            let known = entries.map(\.key)
            for key in keys where !known.contains(key) {
                client.failures.add(resource.lacks(key, among: known))
            }
            if !keys.isEmpty { entries.removeAll { !keys.contains($0.key) } }
            if context.arguments[changed] { entries.removeAll { !$0.isChanged } }
            context.output.print(ConfigEntry.table(entries))
        }
    }
}

enum ConfigSet: Command {
    static let pairs = Positional(
        .pair,
        count: .oneOrMore,
        "The new values; times and sizes take units, as in 7d and 1GiB."
    )
    static let spec = CommandSpec(
        "set",
        "Sets values, all or none.",
        details: ConfigUpdate.details,
        parameters: [pairs] + ConfigResource.parameters + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let changes: [ConfigChange] = context.arguments.all(pairs).map {
            ($0.key, ConfigUnits.plain($0.value, of: $0.key))
        }
        try await ConfigUpdate.run(changes, context)
    }
}

enum ConfigUnset: Command {
    static let keys = Positional(.name("KEY"), count: .oneOrMore, "The keys.")
    static let spec = CommandSpec(
        "unset",
        "Returns keys to their defaults.",
        details: ConfigUpdate.details,
        parameters: [keys] + ConfigResource.parameters + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        try await ConfigUpdate.run(context.arguments.all(keys).distinct.map { ($0, nil) }, context)
    }
}

enum ConfigSubscriptions: Command {
    static let spec = CommandSpec(
        "subscriptions",
        "Lists the subscriptions to clients' metrics.",
        parameters: []
    )

    static func run(_ context: CommandContext) async throws {
        let cluster = try await context.connect()
        var request = ListConfigResourcesRequest()
        request.resourceTypes = [ConfigResourceType.clientMetrics.rawValue]
        let response = try await cluster.send(request, to: .controller, versions: 1...1) {
            [$0.errorCode]
        }
        try ClientError.check(response.errorCode, "the subscriptions", message: nil)
        var rows: [[Cell]] = []
        for name in response.configResources.map(\.resourceName).sorted() {
            let entries = try await ConfigResource.clientMetrics(name).read(from: cluster)
            let values = ["interval.ms", "metrics", "match"].map { key in
                entries.first { $0.key == key }?.value
            }
            let interval = values[0].flatMap { Int64($0) }
            rows.append([.name(name), .integer(interval), .name(values[1]), .name(values[2])])
        }
        context.output.print(Table(["name", "interval_ms", "metrics", "match"], rows: rows))
    }
}

/// The code that `set` and `unset` share.
enum ConfigUpdate {
    /// The JSON is a list of the changed keys, so each of them carries the warnings, if any.
    private struct Outcome: Printable {
        let table: Table
        let sentences: [String]
        let warnings: [String]

        var text: String { sentences.escapedLines }

        var json: JSONValue {
            guard !warnings.isEmpty else { return table.json }
            let cell = Cell.list(warnings.map { .text($0) })
            return Table(table.columns + ["warnings"], rows: table.rows.map { $0 + [cell] }).json
        }
    }

    static let details =
        "Keys of retention, cleanup, tiering, write caching and the replication path can lose records, so a change of their value asks first."

    private static func pathWarning(
        for changes: [ConfigChange],
        to resource: ConfigResource,
        _ entries: [ConfigEntry]
    ) -> String? {
        let keys = [ReplicationPath.key, ReplicationPath.defaultKey]
        guard let change = changes.last(where: { keys.contains($0.key) }) else { return nil }
        return ReplicationPath.warning(
            from: entries.last { $0.key == change.key }?.value,
            to: resource.value(after: change, in: entries)
        )
    }

    /// A value as a sentence names it.
    private static func spoken(_ value: String?, of key: String, isHidden: Bool) -> String {
        guard let value else { return isHidden ? "hidden" : "unset" }
        return value.isEmpty ? "empty" : ConfigUnits.spoken(value.wireText, of: key)
    }

    private static func spoken(_ key: String, in entries: [ConfigEntry]) -> String {
        let entry = entries.last { $0.key == key }
        return spoken(entry?.value, of: key, isHidden: entry?.isHidden == true)
    }

    private static func isSecret(_ key: String) -> Bool {
        ListenerStoreKey(key)?.key.isHidden == true
    }

    /// The plan's items for the keys that its summary does not state.
    private static func items(of changes: [ConfigChange], _ entries: [ConfigEntry]) -> [String] {
        changes.filter { !ConfigEffect.states($0.key) }.map { key, value in
            let new = value.map { spoken(isSecret(key) ? nil : $0, of: key, isHidden: true) }
            return listItem(
                "\(key) becomes \(new ?? "the default"), was \(spoken(key, in: entries))"
            )
        }
    }

    private static func outcome(
        of key: String,
        from before: [ConfigEntry],
        to after: [ConfigEntry]
    ) -> String {
        guard after.last(where: { $0.key == key })?.isHidden != true else {
            return "The change of \(key) is accepted; the broker hides its value."
        }
        let (old, new) = (spoken(key, in: before), spoken(key, in: after))
        return old == new ? "\(key) is \(new), as before." : "\(key) is \(new) now, and was \(old)."
    }

    static func run(_ changes: [ConfigChange], _ context: CommandContext) async throws {
        let resource = try ConfigResource(context.arguments)
        let cluster = try await context.connect()
        let entries = try await resource.read(from: cluster)
        let old = Dictionary(entries.map { ($0.key, $0.value) }) { $1 }
        try await resource.requireKeys(removedBy: changes, among: entries, in: cluster)
        func table(_ new: (ConfigChange) -> Cell) -> Table {
            Table(
                ["key", "old_value", "value"],
                rows: changes.map { [.text($0.key), .name(old[$0.key] ?? nil), new($0)] }
            )
        }
        let risky = changes.filter { DeletingKeys.needsConfirmation($0.key) }
        var undo: UndoHint?
        let client = BatchClient(context, cluster)
        let caching = await CachingRisk(after: changes, to: resource, entries, client)
        let pathWarning = pathWarning(for: changes, to: resource, entries)
        let tableRisk = TableRisk(of: changes, entries)
        let needsPlan =
            risky.contains { !resource.keepsValue(after: $0, in: entries) }
            || caching?.isInEffect == true || pathWarning != nil || tableRisk.loss != nil
            || context.arguments[Plan.dryRun]
        // Only this broker is known to inherit the same value; on another, the key may delete.
        let mayDelete = risky.contains { !resource.shows($0, in: entries) }
        var isConfirmed = false
        if needsPlan || mayDelete {
            try await resource.alter(changes, validateOnly: true, in: cluster)
            let effect = await ConfigEffect(of: changes, to: resource, entries, client)
            undo = effect.undo
            let warnings: [String] = [caching?.text, pathWarning, tableRisk.access, tableRisk.loss]
                .compactMap(\.self).map {
                    " " + $0
                }
            var plan = Plan(
                "Change \(resource)" + (effect.deletes ? "; this can delete records." : ".")
                    + effect.text + warnings.joined(),
                steps: table {
                    guard let value = $0.value else { return Cell(text: "(default)", json: .null) }
                    return .text(isSecret($0.key) ? "[hidden]" : value)
                },
                differences: effect.differences
            )
            plan = plan.worded(as: [plan.summary] + items(of: changes, entries))
            if case .topic = resource { plan = plan.omitting { $0.kind == .records } }
            if needsPlan || effect.deletes {
                guard try await plan.confirm(context) else { return }
                isConfirmed = true
            }
        }
        // Present values are sent too: that checks the caller's right, and reloads a key store.
        try await resource.alter(changes, validateOnly: false, in: cluster)
        if let caching, !caching.isInEffect, !isConfirmed { context.output.note(caching.text) }
        if let access = tableRisk.access, !isConfirmed { context.output.note(access) }
        func pending(in entries: [ConfigEntry]) -> [String] {
            changes.filter { !resource.shows($0, in: entries) }.map(\.key)
        }
        let new = try await context.readBack {
            try await resource.read(from: cluster)
        } until: {
            pending(in: $0).isEmpty
        }
        let warnings = await resource.warnings(context, cluster)
        let result = table { change in .name(new.first { $0.key == change.key }?.value) }
        let sentences = changes.map { outcome(of: $0.key, from: entries, to: new) }
        context.output.print(Outcome(table: result, sentences: sentences, warnings: warnings))
        for warning in warnings { context.output.warn(warning) }
        if !context.target.isChronik, !pending(in: new).isEmpty {
            context.output.warn(
                "the change was accepted, but the broker does not show it for "
                    + abridged(pending(in: new))
            )
        }
        await undo?.print()
    }
}
