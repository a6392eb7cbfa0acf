import Platform
import Security

/// Reads a list like `PLAINTEXT://:9092,CONTROLLER://:9093` as Kafka does.
///
/// Listeners of the controller are left out: nodes reach each other on `raft.addr`.
struct KafkaListeners {
    let controllers: [String]
    /// Whether keys that are not settings here show that some listener is meant to be secured.
    let hasSecurityKeys: Bool

    init(_ keys: KafkaOnlyKeys, hasPasswords: Bool) {
        controllers =
            keys.value(of: "controller.listener.names")?.uppercased().listItems ?? ["CONTROLLER"]
        hasSecurityKeys = keys.hasSecurityKeys || hasPasswords
    }

    /// The items of a list that are for clients, and those of the controller.
    func split(_ list: String) -> (clients: [String], controllers: [String]) {
        let items = list.listItems
        return (items.filter { !isController($0) }, items.filter(isController))
    }

    private func isController(_ item: String) -> Bool {
        controllers.contains { item.uppercased().hasPrefix($0 + "://") }
    }
}
