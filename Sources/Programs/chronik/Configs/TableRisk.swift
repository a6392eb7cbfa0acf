import ClusterMetadata
import KafkaClient

/// What plans say about new values of a topic's `iceberg.*` keys.
struct TableRisk {
    /// Who can read a table that the changes turn on.
    let access: String?
    /// The rows that the changes drop; it needs a confirmation.
    let loss: String?

    init(of changes: [ConfigChange], _ entries: [ConfigEntry]) {
        func warning(_ key: String, _ text: (String?, String?) -> String?) -> String? {
            guard let change = changes.last(where: { $0.key == key }) else { return nil }
            return text(entries.first { $0.key == key }?.value, change.value)
        }
        access = warning(TableSettings.modeKey.name, TableSettings.accessWarning)
        loss = warning(TableSettings.retentionKey.name, TableSettings.retentionWarning)
    }
}
