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
        guard !topicValues.isEmpty else { return }
        let topic: String? = if case .topic(let name) = resource { name } else { nil }
        do {
            let known = topicValues.compactMapValues(\.self)
            let loss = try await LossQueries(client: client).ofSetting(known, in: topic)
            guard loss != nil || known.count < topicValues.count else { return }
            differences = loss?.differences ?? []
            text += loss?.records.text ?? " How many records would go is unknown."
        } catch {
            text += " How many records would go is unknown."
        }
        let hint = await UndoHint(for: topic.map { [.topic($0)] } ?? [], client.context)
        undo = hint
        // Records that one of several brokers deletes are not a cluster act, so no undo is offered.
        if case .broker = resource { return }
        text += hint.sentence
    }
}
