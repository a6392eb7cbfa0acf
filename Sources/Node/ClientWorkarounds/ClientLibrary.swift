import KafkaServer

/// A client library with bugs that a broker can avoid.
enum ClientLibrary {
    case librdkafka, kafkaPython

    /// The programs that put their own name in the place of librdkafka's, in the version too.
    private static let librdkafkaUsers = ["confluent-kafka-", "ClickHouse"]

    /// `nil` for any other software, and for a connection that has named none.
    init?(of client: ClientConnection) {
        guard let (name, version) = client.state(ClientSoftware.self).current else { return nil }
        self.init(name: name, version: version)
    }

    init?(name: String, version: String) {
        if name == "kafka-python" {
            self = .kafkaPython
        } else if Self.librdkafkaUsers.contains(where: name.hasPrefix)
            || [name, version].contains(where: { $0.firstRange(of: "rdkafka") != nil })
        {
            self = .librdkafka
        } else {
            return nil
        }
    }
}
