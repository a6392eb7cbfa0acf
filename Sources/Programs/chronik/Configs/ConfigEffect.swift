import ClusterMetadata
import KafkaClient
import KafkaProtocol
import Platform

/// The effect of new values, for a plan: their units, and what they would delete.
///
/// The node's plan decides that. Without one, the command estimates it through the Kafka port.
struct ConfigEffect {
    /// The text that the plan appends to its summary.
    private(set) var text = ""
    private(set) var differences: [Difference] = []
    /// Whether the changes can delete something.
    private(set) var deletes = false
    /// `nil` if the changes are not expected to make an act.
    private(set) var undo: UndoHint?

    init(
        of changes: [ConfigChange],
        to resource: ConfigResource,
        _ entries: [ConfigEntry],
        _ client: BatchClient
    ) async {
        for change in changes where Self.states(change.key) {
            let old = entries.first { $0.key == change.key }?.value
            let new = resource.value(after: change, in: entries)
            text += " \(ConfigUnits.change(of: change.key, from: old, to: new))."
        }
        var hint: UndoHint?
        if let planned = Self.planned(changes, to: resource) {
            hint = await UndoHint(for: planned, client.context)
        }
        guard let hint, let plan = hint.forecast, case .bool(let deletes)? = plan["deletes"] else {
            await estimate(changes, to: resource, entries, client, hint: hint)
            return
        }
        self.deletes = deletes
        if plan["outcome"]?.stringValue != "no_act" { undo = hint }
        if let loss = plan["loss"]?.stringValue, !loss.isEmpty { text += " " + loss }
        text += hint.sentence
        differences = await DeletedState(Self.offsets(in: plan)).differences(client)
    }

    /// Whether ``text`` states the key's old and new value, in their units.
    static func states(_ key: String) -> Bool { key.hasSuffix(".ms") || key.hasSuffix(".bytes") }

    /// `hint` has no plan, so its sentence never says that an undo is possible.
    private mutating func estimate(
        _ changes: [ConfigChange],
        to resource: ConfigResource,
        _ entries: [ConfigEntry],
        _ client: BatchClient,
        hint: UndoHint?
    ) async {
        var topicValues: [String: String?] = [:]
        var uncounted: [String] = []
        for change in changes where DeletingKeys.needsConfirmation(change.key) {
            let (key, new) = (change.key, resource.value(after: change, in: entries))
            let old = entries.first { $0.key == key }?.value
            let canDelete = !Self.keepsAsMuch(key, from: old, to: new)
            deletes = deletes || canDelete
            // A broker's default for each of these keys has the prefix `log.`.
            if let name = RetentionChange.keys.first(where: { [$0, "log." + $0].contains(key) }) {
                topicValues.updateValue(new, forKey: name)
            } else if canDelete {
                uncounted.append(key)
            }
        }
        let topic: String? = if case .topic(let name) = resource { name } else { nil }
        let loses = topicValues.isEmpty ? false : await addLoss(topicValues, in: topic, client)
        if !uncounted.isEmpty {
            text += " What the change of \(abridged(uncounted)) deletes is not known."
        }
        if loses || !uncounted.isEmpty { undo = hint }
        if loses || uncounted.contains(UndoState.retentionKey.name) { text += hint?.sentence ?? "" }
    }

    /// Returns whether the values of topic keys may delete records.
    private mutating func addLoss(
        _ values: [String: String?],
        in topic: String?,
        _ client: BatchClient
    ) async -> Bool {
        let unknown = " How many records would go is unknown."
        do {
            let known = values.compactMapValues(\.self)
            let loss = try await LossQueries(client: client).ofSetting(known, in: topic)
            guard loss != nil || known.count < values.count else { return false }
            differences = loss?.differences ?? []
            text += loss.map { $0.records.text + " That is the command's own estimate." } ?? unknown
        } catch {
            text += unknown
        }
        return true
    }

    /// Whether a limit of retention is known not to fall; -1 is no limit, and -2 defers to another key.
    private static func keepsAsMuch(_ key: String, from old: String?, to new: String?) -> Bool {
        guard key.split(separator: ".").contains("retention"),
            let old = old.flatMap({ Int64($0) }), let new = new.flatMap({ Int64($0) })
        else { return false }
        return new == -1 || old >= 0 && new >= old
    }

    /// `nil` if the controller's trial looks at none of the keys.
    private static func planned(
        _ changes: [ConfigChange],
        to resource: ConfigResource
    ) -> PlannedDeletion? {
        // A broker's other values may be passwords, which the admin port does not need.
        let deleting = changes.filter { DeletingKeys.contains($0.key) }
        guard !deleting.isEmpty else { return nil }
        return switch resource {
        case .topic(let name): .topicConfiguration(name, changes)
        case .group(let id): .groupConfiguration(id, changes)
        case .broker(let id): .brokerConfiguration(id, deleting)
        case .cluster: .brokerConfiguration(nil, deleting)
        case .loggers, .clientMetrics: nil
        }
    }

    private static func offsets(in plan: JSONValue) -> [TopicPartition: Range<Int64>] {
        guard case .array(let partitions)? = plan["partitions"] else { return [:] }
        return partitions.reduce(into: [:]) { offsets, one in
            guard let topic = one["topic"]?.stringValue,
                let index = one["partition"]?.integerValue.flatMap({ Int32(exactly: $0) }),
                let start = one["start"]?.integerValue, let end = one["end"]?.integerValue,
                start >= 0, start <= end
            else { return }
            offsets[TopicPartition(topic: topic, partition: index)] = start..<end
        }
    }
}
