import Admin
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeClient
import NodeCore
import Platform
import Security

/// The configurations of topics, share groups and nodes, and the quotas.
struct ConfigurationPages {
    typealias Entry = DescribeConfigsResponse.DescribeConfigsResourceResult

    let client: ConsoleContext

    func entries(ofTopic name: String) async throws(ConsoleError) -> [Entry] {
        try await entries(of: name, type: .topic, on: nil)
    }

    func entries(ofGroup id: String) async throws(ConsoleError) -> [Entry] {
        try await entries(of: id, type: .group, on: nil)
    }

    /// A share group's configuration, without the keys of other group types.
    func shareGroup(_ parameters: ConsoleParameters) async throws(ConsoleError) -> JSONValue {
        let id = try parameters.text("id").asWireString
        try client.require(.describeConfigs, on: .group(id), for: .describeConfigs)
        let rows = try await entries(ofGroup: id)
            .filter { $0.name.hasPrefix("share.") || $0.name.hasPrefix("errors.") }
            .map {
                JSONValue.object(Self.members(of: $0) + [("description", .wire($0.documentation))])
            }
        return .object([
            "configuration": .array(rows),
            "may_configure": .bool(client.may(.alterConfigs, on: .group(id))),
        ])
    }

    /// A topic's configuration; null if the caller may not see it.
    func topic(_ name: String) async throws(ConsoleError) -> JSONValue {
        guard client.maySendRequests,
            client.access(.describeConfigs).allows(.describeConfigs, on: .topic(name))
        else { return .null }
        return .array(try await entries(ofTopic: name).map { .object(Self.members(of: $0)) })
    }

    /// A node's settings, requested from that node because no other knows them.
    func node(_ parameters: ConsoleParameters) async throws(ConsoleError) -> JSONValue {
        try client.require(.describeConfigs, on: .cluster, for: .describeConfigs)
        let id = NodeID(Int32(try parameters.integer("id", in: 0...Int(Int32.max))))
        guard client.image.broker(id) != nil else {
            throw ConsoleError(404, "there is no node \(id)")
        }
        let rows = try await entries(of: "\(id)", type: .broker, on: id).map {
            JSONValue.object(
                Self.members(of: $0) + [
                    ("secret", .bool($0.isSensitive)), ("description", .wire($0.documentation)),
                ]
            )
        }
        return .object(["configuration": .array(rows)])
    }

    private func entries(
        of name: String,
        type: ConfigResourceType,
        on node: NodeID?
    ) async throws(ConsoleError) -> [Entry] {
        var request = DescribeConfigsRequest(type, [name])
        request.includeDocumentation = type != .topic
        let result = try await client.send(request, version: 4, to: node).results.onlySuccess()
        return result.configs.sorted { $0.name < $1.name }
    }

    private static func members(of entry: Entry) -> [(name: String, value: JSONValue)] {
        let source =
            switch ConfigurationSource(rawValue: entry.configSource) {
            case .topic: "topic"
            case .group: "group"
            case .dynamicDefaultBroker: "cluster"
            case .dynamicBroker, .staticBroker: "node"
            default: "default"
            }
        return [
            ("name", .wire(entry.name)), ("value", .wire(entry.isSensitive ? nil : entry.value)),
            ("source", .string(source)),
        ]
    }

    func quotas(_ page: ConsolePage) async throws(ConsoleError) -> JSONValue {
        let response = try await client.send(DescribeClientQuotasRequest(), version: 1)
        try ConsoleError.check(response.errorCode, response.errorMessage)
        return await client.worker.run {
            let all = (response.entries ?? [])
                .filter { $0.entity.contains { page.matches($0.entityName ?? "") } }
                .flatMap { entry in entry.values.map { (entity: entry.entity, quota: $0) } }
            let selected = page.select(all) { row in
                row.entity.map { "\($0.entityType) \($0.entityName ?? "") " }.joined()
                    + row.quota.key
            }
            let rows = selected.map { entity, quota in
                let parts = entity.map {
                    JSONValue.object(["name": .wire($0.entityType), "value": .wire($0.entityName)])
                }
                let value = Int64(exactly: quota.value).map { "\($0)" } ?? "\(quota.value)"
                return JSONValue.object([
                    "entity": .array(parts), "key": .wire(quota.key), "value": .string(value),
                ])
            }
            return .object(["total": .integer(all.count), "quotas": .array(rows)])
        }
    }
}
