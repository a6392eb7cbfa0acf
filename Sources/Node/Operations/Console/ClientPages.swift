import Admin
import Bytes
import ClientMetrics
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security

/// The console's list of the clients that push metrics, and the values of one.
struct ClientPages {
    private typealias Found = (node: NodeID, report: ClientReport)

    let client: ConsoleContext

    func list(_ page: ConsolePage) async throws(ConsoleError) -> JSONValue {
        try client.require(.describe, on: .cluster, for: .describeCluster)
        let (found, missing) = await gather(nil)
        return await client.worker.run {
            let matching = found.filter { _, report in
                [report.origin.clientID, report.origin.softwareName].contains(where: page.matches)
            }
            let rows = page.select(matching, sortedBy: \.report.origin.clientID)
            return .object([
                "subscriptions": .integer(client.image.entityConfigs.clientMetrics.count),
                "total": .integer(matching.count), "clients": .array(rows.map(json)),
                "missing_nodes": .nodes(missing),
            ])
        }
    }

    func details(of text: String) async throws(ConsoleError) -> JSONValue {
        try client.require(.describe, on: .cluster, for: .describeCluster)
        guard let id = KafkaUUID(text) else {
            throw ConsoleError(400, "id is an instance id of 22 characters, as the list shows it")
        }
        let (found, missing) = await gather(id)
        guard let instance = found.first else {
            throw missing.isEmpty
                ? ConsoleError(404, "client instance \(id) has not pushed metrics lately")
                : ConsoleError(503, "node \(missing[0]) did not respond; retry")
        }
        let access = client.access(.metadata)
        return await client.worker.run {
            let values = instance.report.values.filter {
                $0.key.topic.isEmpty || access.allows(.describe, on: .topic($0.key.topic))
            }
            return .object([
                "client": json(instance), "metrics": .array(values.map(Self.json)),
                "missing_nodes": .nodes(missing),
            ])
        }
    }

    /// Collects one report per client instance, from the node that it pushed to last.
    private func gather(_ id: KafkaUUID?) async -> (found: [Found], missing: [NodeID]) {
        guard client.image.featureLevel >= .level3 else { return ([], []) }
        let responses = await client.concurrently(client.cluster.nodeIDs) { [client] node in
            node == client.cluster.nodeID
                ? await client.sources.clientMetrics.respond(to: id)
                : try await client.send(ClientMetricsCall.call, id, to: node)
        }
        return await client.worker.run {
            var (found, missing) = ([Found](), [NodeID]())
            for (node, response) in responses {
                guard let reports = try? ClientReport.listLayout.decode(response.get()) else {
                    missing.append(node)
                    continue
                }
                found += reports.map { (node, $0) }
            }
            let latest = found.sorted { $0.report.ageMilliseconds < $1.report.ageMilliseconds }
                .distinct(by: \.report.id)
                .sorted { $0.report.id.high < $1.report.id.high }
            return (latest, missing.sorted())
        }
    }

    /// Whether the caller may see a client's user and address.
    ///
    /// These are not in the metrics, so the token's holder sees none, and an anonymous caller only
    /// those of anonymous clients.
    private func maySeeOrigin(of report: ClientReport) -> Bool {
        client.caller.kind == .user || client.caller.kind == .anonymous && report.origin.isAnonymous
    }

    private func json(_ found: Found) -> JSONValue {
        let (report, origin) = (found.report, found.report.origin)
        let isShown = maySeeOrigin(of: report)
        let address = SocketAddress(host: origin.host, port: origin.port)
        return .object([
            "id": .string(report.id.description), "client_id": .string(origin.clientID),
            "software_name": .string(origin.softwareName),
            "software_version": .string(origin.softwareVersion),
            "principal": .optional(isShown ? origin.principal : nil),
            "address": .optional(isShown ? "\(address)" : nil), "node": .node(found.node),
            "state": .string("\(report.state)"),
            "error": .optional(report.error == .none ? nil : report.error.name),
            "last_push_age_ms": .integer(report.ageMilliseconds.rawValue),
            "interval_ms": .integer(report.intervalMilliseconds),
            "series": .integer(report.seriesCount),
        ])
    }

    /// The value is a string, since our JSON numbers have only three decimals.
    private static func json(_ value: ClientReport.Value) -> JSONValue {
        .object([
            "name": .string(value.key.name), "topic": .string(value.key.topic),
            "attributes": .string(value.key.attributes),
            "type": .string(value.isCounter ? "counter" : "gauge"),
            "value": .string("\(value.value)"),
        ])
    }
}
