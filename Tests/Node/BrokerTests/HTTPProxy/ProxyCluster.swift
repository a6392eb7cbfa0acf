import Admin
import Broker
import ClusterMetadata
import HTTPProxy
import JSONParsing
import KafkaProtocol
import Platform
import Security
import TestSupport
import Testing

/// A request's exchange, whose client a test lets leave.
final class ScriptedExchange: HTTPExchange, @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    /// The client leaves while its records are rendered.
    var leavesAtReservation = false
    private(set) var hasEnded = false
    private var action: (@Sendable () -> Void)?

    func onEnd(_ body: @escaping @Sendable () -> Void) {
        if hasEnded { body() } else { action = body }
    }

    func reserve(_ bytes: Int) -> Bool {
        if leavesAtReservation { leave() }
        return true
    }

    func release(_ bytes: Int) {}

    func leave() {
        hasEnded = true
        action.take()?()
    }
}

/// Three nodes with the topic `t`, led by node 1; requests enter below the HTTP server.
struct ProxyCluster {
    let nodes: NodeCluster

    init(seed: UInt64) throws {
        let nodes = try NodeCluster(3, seed: seed)
        try nodes.eventually("level 6") { nodes.up.allSatisfy { $0.image.featureLevel >= .level6 } }
        try nodes.createTopic("t", on: [[1, 2, 3]])
        try nodes.eventually("node 1 leads") {
            nodes.up.allSatisfy { $0.partition("t")?.leadership.leader == 1 }
        }
        self.nodes = nodes
    }

    /// `line` is a method and a path with its query.
    func begin(
        _ line: String,
        _ body: String = "",
        at node: NodeID,
        lastEventID: String? = nil,
        in exchange: ScriptedExchange = ScriptedExchange()
    ) throws -> TaskResult<AdminResponse> {
        let words = line.split { " ?&".contains($0) }.map(String.init)
        var request = AdminRequest(method: words[0], path: words[1])
        request.segments = words[1].split(separator: "/").map(String.init)
        for argument in words.dropFirst(2) {
            let pair: [String] = argument.split(separator: "=").map { String($0) }
            request.query.append((pair[0], pair[1]))
        }
        (request.contentType, request.body) = (
            "application/vnd.kafka.json.v2+json", Array(body.utf8)
        )
        request.lastEventID = lastEventID
        let client = ClientIdentity(principal: .anonymous, host: "10.0.0.1", listener: "http")
        let proxy = try unwrap(nodes.machine(node).node).proxy
        return try nodes.machine(node).spawn { [request] in
            await proxy.respond(to: request, from: client, in: exchange)
        }
    }

    @discardableResult
    func send(
        _ line: String,
        _ body: String = "",
        at node: NodeID = 2,
        expecting status: Int = 200
    ) throws -> AdminResponse {
        let response = try nodes.value(of: begin(line, body, at: node))
        try #require(response.status == status, "\(line): \(response.body)")
        return response
    }

    func produce(_ count: Int) throws {
        let records = (0..<count).map { #"{"value":\#($0)}"# }.joined(separator: ",")
        try send("POST /topics/t", #"{"records":[\#(records)]}"#)
    }
}

extension AdminResponse {
    /// The offsets of a list of records, or of a list in the body.
    func offsets(in member: String? = nil) throws -> [Int64] {
        let json = try ExactJSON(parsing: Array(body.utf8), maxDepth: 8)
        let list = try unwrap((member.flatMap { json[$0] } ?? json).arrayValue, "\(body)")
        return list.compactMap { $0["offset"]?.integerValue }
    }
}
