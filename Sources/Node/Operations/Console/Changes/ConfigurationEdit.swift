import Admin
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeClient

/// An edit of one key in a topic's or group's configuration; without a value, the key is inherited.
struct ConfigurationEdit {
    let name: String
    let value: String?

    /// Sizes and durations may have units, as in `1GiB` and `7d`.
    static func all(in parameters: ConsoleParameters) throws(ConsoleError) -> [Self] {
        try parameters.pairs("configuration").map { name, text in
            Self(name: name, value: text.map { ConfigUnits.plain($0, of: name) })
        }
    }

    var description: String { value.map { "\(name)=\($0)" } ?? "\(name) unset" }
}

/// Edits of one resource's configuration, which the cluster has validated for the caller.
struct ConfigurationUpdate: Sendable {
    let edits: [ConfigurationEdit]
    private let request: IncrementalAlterConfigsRequest

    init(
        of name: String,
        type: ConfigResourceType,
        _ edits: [ConfigurationEdit],
        client: ConsoleContext
    ) async throws(ConsoleError) {
        self.edits = edits
        guard !edits.isEmpty else { throw ConsoleError(400, "configuration names no key") }
        request = .init(type, name, edits.map { ($0.name, $0.value?.asWireString) })
        var trial = request
        trial.validateOnly = true
        try await Self.send(trial, as: client)
    }

    var description: String { edits.map(\.description).joined(separator: ", ") }

    private static func send(
        _ request: IncrementalAlterConfigsRequest,
        as client: ConsoleContext
    ) async throws(ConsoleError) {
        try await client.send(request, version: 1).responses.onlySuccess()
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        try await Self.send(request, as: client)
        return "Changed the configuration."
    }
}
