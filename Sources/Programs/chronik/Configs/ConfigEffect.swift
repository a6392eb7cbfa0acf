import ClusterMetadata
import KafkaClient

/// The effect of new values, for a plan: their units, the records that would be deleted, and the
/// undo.
struct ConfigEffect {
    /// The text that the plan appends to its summary.
    private(set) var text = ""
    private(set) var differences: [Difference] = []
    /// `nil` if the changes delete nothing.
    private(set) var undo: UndoHint?

    init(
        of changes: [ConfigChange],
        to resource: ConfigResource,
        _ entries: [ConfigEntry],
        _ client: BatchClient
    ) async {
        var topicValues: [String: String?] = [:]
        for change in changes {
            let (key, new) = (change.key, resource.value(after: change, in: entries))
            if key.hasSuffix(".ms") || key.hasSuffix(".bytes") {
                let old = entries.first { $0.key == key }?.value
                text += " \(ConfigUnits.change(of: key, from: old, to: new))."
            }
            // A broker's default for each of these keys has the prefix `log.`.
            if let name = RetentionChange.keys.first(where: { [$0, "log." + $0].contains(key) }) {
                topicValues.updateValue(new, forKey: name)
            }
        }
        let topic: String? = if case .topic(let name) = resource { name } else { nil }
        let deletes = topicValues.isEmpty ? false : await addLoss(topicValues, in: topic, client)
        guard deletes || changes.contains(where: { $0.key == UndoState.retentionKey.name }) else {
            return
        }
        // Other values may be passwords, which the admin port does not need.
        let edits = changes.filter {
            ConfigUpdate.canDeleteRecords($0.key) || $0.key == UndoState.enableKey
        }
        let node: Int32? = if case .broker(let id) = resource { id } else { nil }
        let hint = await UndoHint(
            for: topic.map { .topicConfiguration($0, edits) } ?? .brokerConfiguration(node, edits),
            client.context
        )
        if deletes { undo = hint }
        text += hint.sentence
    }

    /// Returns whether the values of topic keys may delete records.
    private mutating func addLoss(
        _ values: [String: String?],
        in topic: String?,
        _ client: BatchClient
    ) async -> Bool {
        do {
            let known = values.compactMapValues(\.self)
            let loss = try await LossQueries(client: client).ofSetting(known, in: topic)
            guard loss != nil || known.count < values.count else { return false }
            differences = loss?.differences ?? []
            text += loss?.records.text ?? " How many records would go is unknown."
        } catch {
            text += " How many records would go is unknown."
        }
        return true
    }
}
