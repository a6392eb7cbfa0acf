import KafkaClient
import KafkaMessages
import Platform

/// Compares topics that exist with the settings that `topic create` was given.
struct TopicComparison {
    let partitions: Int32?
    let replicas: Int16?
    let configs: [ConfigChange]

    /// Warns of the settings that differ, and returns them by topic; empty if they cannot be read.
    ///
    /// It never fails the command: a user may be allowed to create a topic, and not to describe it.
    func report(on names: [String], _ client: BatchClient) async -> [String: [DifferingSetting]] {
        let output = client.context.output
        let found: [String: [DifferingSetting]]
        do {
            found = try await differences(of: names, in: client.cluster)
        } catch {
            let cause = CommandError(error).message ?? ""
            output.warn("the settings of \(abridged(names)) were not compared: \(cause)")
            return [:]
        }
        for name in names {
            found[name]?.warn(
                about: "topic \(name)",
                remedy: "See `chronik config set`, `chronik topic add-partitions` and"
                    + " `chronik cluster reassign`.",
                output
            )
        }
        return found
    }

    private func differences(
        of names: [String],
        in cluster: ClusterClient
    ) async throws(ClientError) -> [String: [DifferingSetting]] {
        var found = Dictionary(names.map { ($0, [DifferingSetting]()) }) { $1 }
        func compare(_ setting: String, of topic: String, _ present: String?, _ wanted: String?) {
            guard let wanted, present.map({ ConfigEntry.isSame($0, wanted) }) != true else {
                return
            }
            found[topic]?.append(DifferingSetting(name: setting, present: present, wanted: wanted))
        }
        if !names.isEmpty, partitions != nil || replicas != nil || !configs.isEmpty {
            for topic in try await cluster.metadata(of: names).topics {
                let name = topic.name ?? ""
                try ClientError.check(topic.errorCode, "topic \(name)")
                compare(
                    "partitions",
                    of: name,
                    "\(topic.partitions.count)",
                    partitions?.description
                )
                let counts = Set(topic.partitions.map(\.replicaNodes.count)).sorted()
                let text = counts.map(\.description).joined(separator: " or ")
                compare("replicas", of: name, text, replicas?.description)
            }
        }
        let key = { ConfigValues.Key(resource: .topic, name: $0, key: $1) }
        let values = try await ConfigValues(client: cluster).read(
            names.flatMap { name in configs.map { key(name, $0.key) } }
        )
        for name in names {
            for config in configs {
                compare(config.key, of: name, values[key(name, config.key)]?.text, config.value)
            }
        }
        return found
    }
}
