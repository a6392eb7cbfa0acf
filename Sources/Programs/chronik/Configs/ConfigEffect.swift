import ClusterMetadata
import KafkaClient
import KafkaProtocol
import Platform

/// The effect of new values, for a plan: their units, and what the node says that they would delete.
struct ConfigEffect {
    /// The text that the plan appends to its summary.
    private(set) var text = ""
    private(set) var differences: [Difference] = []
    /// Whether the node says that the changes delete something.
    private(set) var deletes = false
    /// `nil` if the changes are known to make no act.
    private(set) var undo: UndoHint?

    init(
        of changes: [ConfigChange],
        to resource: ConfigResource,
        _ entries: [ConfigEntry],
        _ client: BatchClient
    ) async {
        for change in changes where change.key.hasSuffix(".ms") || change.key.hasSuffix(".bytes") {
            let old = entries.first { $0.key == change.key }?.value
            let new = resource.value(after: change, in: entries)
            text += " \(ConfigUnits.change(of: change.key, from: old, to: new))."
        }
        guard let planned = Self.planned(changes, to: resource) else { return }
        let hint = await UndoHint(for: planned, client.context)
        guard let plan = hint.forecast, case .bool(let deletes)? = plan["deletes"] else {
            undo = hint
            text += " Whether it deletes records, and how many, is not known." + hint.sentence
            return
        }
        self.deletes = deletes
        if plan["outcome"]?.stringValue != "no_act" { undo = hint }
        if let loss = plan["loss"]?.stringValue, !loss.isEmpty { text += " " + loss }
        text += hint.sentence
        differences = await DeletedState(Self.offsets(in: plan)).differences(client)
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
