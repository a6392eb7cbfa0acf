import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform

/// Lists the Kafka connections of all nodes, and serves this node's connections to the others.
///
/// Each node filters and sorts its connections before it applies the limit, so the first rows of
/// the merged list are the first of the whole cluster.
package struct ClusterConnections: NodeCallHandler {
    /// Why a node's connections are unknown.
    private enum Absence: String, Error {
        case down = "it is down"
        case unresponsive = "it did not respond"
        case featureLevel =
            "the cluster is below feature level 4; ask that node itself, or finish the upgrade"
    }

    private typealias Response = (node: NodeID, result: Result<ConnectionSelection, Absence>)

    /// Workers encode and decode the response, a ``ConnectionSelection``.
    private static let call = NodeCall(
        .connections,
        request: ConnectionQuery.layout,
        response: .rest
    )
    /// Shorter than the admin port's deadline, so that the other nodes' rows still arrive.
    private static let timeout = Nanoseconds.seconds(3)

    private let cluster: ClusterState
    private let server: SocketServer
    /// Runs work that grows with the number of connections outside the event loops.
    private let worker: Worker

    package init(_ cluster: ClusterState, server: SocketServer, worker: Worker) {
        self.cluster = cluster
        self.server = server
        self.worker = worker
    }

    func list(
        _ parameters: ConsoleParameters,
        for caller: ConsoleCaller
    ) async throws(ConsoleError) -> JSONValue {
        let query = try ConnectionQuery(parameters, for: caller.kind)
        let nodes = try parameters.nodes(among: cluster.nodeIDs)
        let responses: [Response] = await server.loop.mapInTasks(nodes) {
            ($0, await ask($0, query))
        }
        return await worker.run { Self.json(responses, query) }
    }

    package var routes: [any NodeCallRoute] {
        [
            Self.call.route { query, _ in
                let selection = await select(query)
                return await worker.run { selection.encoded() }
            }
        ]
    }

    private func select(_ query: ConnectionQuery) async -> ConnectionSelection {
        let (reports, node) = (await server.reports(), cluster.nodeID)
        return await worker.run { ConnectionSelection(reports, of: node, for: query) }
    }

    private func ask(
        _ node: NodeID,
        _ query: ConnectionQuery
    ) async -> Result<ConnectionSelection, Absence> {
        if node == cluster.nodeID { return .success(await select(query)) }
        guard cluster.isLive(node), let network = cluster.network else { return .failure(.down) }
        guard cluster.image.featureLevel >= .level4 else { return .failure(.featureLevel) }
        guard
            let bytes = try? await network.send(Self.call, query, to: node, within: Self.timeout),
            let selection = await worker.run({ try? ConnectionSelection(decoding: bytes) })
        else { return .failure(.unresponsive) }
        return .success(selection)
    }

    private static func json(_ responses: [Response], _ query: ConnectionQuery) -> JSONValue {
        let known = responses.compactMap { try? $0.result.get() }
        let rows = query.first(of: known.flatMap(\.rows))
        let total = known.reduce(0) { $0 + $1.matching }
        let hidden = known.reduce(0) { $0 + $1.hidden }
        let rates = known.reduce(into: ConnectionTraffic.Rates()) { $0.add($1.rates) }
        let missing = responses.filter { (try? $0.result.get()) == nil }.map(\.node)
        // Without any node's response, the sums are unknown.
        return .object([
            "total": known.isEmpty ? .null : .integer(total),
            "truncated": .bool(rows.count < total), "rates": known.isEmpty ? .null : rates.json,
            "hidden": known.isEmpty ? .null : .integer(hidden),
            "missing_nodes": .nodes(missing), "nodes": .array(responses.map(json)),
            "connections": .array(rows.map(\.json)),
        ])
    }

    private static func json(_ response: Response) -> JSONValue {
        let (open, error): (Int?, String?) =
            switch response.result {
            case .success(let selection): (selection.open, nil)
            case .failure(let absence): (nil, absence.rawValue)
            }
        return .object([
            "id": .node(response.node), "open": .optional(open), "error": .optional(error),
        ])
    }
}
