/// Finds the one address for clients in a list like `PLAINTEXT://:9092,CONTROLLER://:9093`.
///
/// Listeners of the controller are left out, and so is the one between brokers if there is another:
/// nodes reach each other on `raft.addr`.
struct KafkaListeners {
    struct Listener {
        /// In upper case, as Kafka compares them.
        let name: String
        let address: String
    }

    struct Choice {
        let listener: Listener
        let unused: [Listener]
    }

    private static let protocols = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]

    private let protocolByName: [String: String]
    private let controllers: [String]
    private let interBroker: String

    init(_ keys: KafkaOnlyKeys) {
        let pairs = (keys.value(of: "listener.security.protocol.map") ?? "").uppercased().listItems
            .map { $0.split(separator: ":", maxSplits: 1).map(\.trimmed) }
        protocolByName = Dictionary(
            pairs.filter { $0.count == 2 }.map { ($0[0], $0[1]) },
            uniquingKeysWith: { $1 }
        )
        controllers =
            keys.value(of: "controller.listener.names")?.uppercased().listItems ?? ["CONTROLLER"]
        interBroker = keys.value(of: "inter.broker.listener.name")?.uppercased() ?? "PLAINTEXT"
    }

    /// Throws what is wrong with the list, as the end of a sentence that quotes it.
    func choose(from list: String) throws(ConfigurationError) -> Choice {
        var all: [Listener] = []
        for item in list.listItems {
            let parts = item.split(separator: "://", maxSplits: 1)
            guard parts.count == 2 else {
                throw ConfigurationError("expected HOST:PORT, or PLAINTEXT://HOST:PORT")
            }
            let listener = Listener(name: parts[0].uppercased(), address: String(parts[1]))
            try checkProtocol(of: listener.name)
            all.append(listener)
        }
        var forClients = all.filter { !controllers.contains($0.name) }
        if forClients.count > 1 { forClients.removeAll { $0.name == interBroker } }
        guard forClients.count == 1 else {
            throw ConfigurationError(
                "expected exactly one listener for clients, such as PLAINTEXT://:9092"
            )
        }
        return Choice(listener: forClients[0], unused: all.filter { $0.name != forClients[0].name })
    }

    private func checkProtocol(of name: String) throws(ConfigurationError) {
        let implied = controllers.contains(name) ? "PLAINTEXT" : nil
        switch protocolByName[name] ?? (Self.protocols.contains(name) ? name : implied) {
        case "PLAINTEXT": return
        case let secure?:
            throw ConfigurationError(
                "listener \(name) uses \(secure), which is not supported: clients connect without "
                    + "TLS or SASL, and TLS between nodes is set with raft.tls.*; use PLAINTEXT"
            )
        case nil:
            throw ConfigurationError(
                "the protocol of listener \(name) is unknown; expected HOST:PORT, or "
                    + "PLAINTEXT://HOST:PORT"
            )
        }
    }
}
