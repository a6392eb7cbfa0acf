import Admin
import Broker
import Bytes
import HTTPProxy
import JSONParsing
import KafkaHistory
import Platform
import Security
import Simulator

/// An HTTP client behind a load balancer; its requests enter a random node below the HTTP server.
///
/// It sometimes leaves while it waits, and some responses never reach it.
struct SwarmHTTPClient {
    struct Response {
        let status: Int
        let json: ExactJSON
    }

    private final class Exchange: HTTPExchange, @unchecked Sendable {
        // Unchecked: the simulation runs on one thread.
        private(set) var hasEnded = false
        private(set) var response: AdminResponse?
        var action: (@Sendable () -> Void)?
        private var lease: PortMemory.Lease?

        init(_ lease: PortMemory.Lease) { self.lease = lease }

        func onEnd(_ body: @escaping @Sendable () -> Void) {
            if hasEnded { body() } else { action = body }
        }

        func reserve(_ bytes: Int) -> Bool { lease?.grow(by: bytes) ?? false }
        func release(_ bytes: Int) { lease?.shrink(by: bytes) }

        func finish(with response: AdminResponse) { (self.response, lease) = (response, nil) }

        func leave() {
            hasEnded = true
            action.take()?()
        }
    }

    private static let timeout = Int64.seconds(6)
    private static let caller = ClientIdentity(
        principal: .anonymous,
        host: "10.0.0.1",
        listener: "http"
    )

    let name: String
    let site: SwarmSite

    /// `nil` without a response.
    ///
    /// The run fails for a status that is not 200, 204, 503 or `expected`. `watch` is called at
    /// short intervals from the start of the request to its end.
    func send(
        _ method: String,
        _ path: String,
        _ body: JSONValue? = nil,
        query: [AdminRequest.Argument] = [],
        expecting expected: Set<Int> = [],
        watch: () -> Void = {}
    ) async -> Response? {
        var request = AdminRequest(method: method, path: path)
        (request.segments, request.query) = (path.split(separator: "/").map(String.init), query)
        request.contentType = "application/vnd.kafka.binary.v2+json"
        request.body = Array((body?.text ?? "").utf8)
        let response = await exchange(request, watch)
        site.world.onNarrate?(
            "\(name): \(method) \(path) gets \(response?.status ?? 0) \(response?.body.prefix(200) ?? "")"
        )
        guard let response else { return nil }
        site.world.counts.responseCount += 1
        let bytes = Array((response.status == 204 ? "null" : response.body).utf8)
        guard expected.union([200, 204, 503]).contains(response.status),
            let json = try? ExactJSON(parsing: bytes, maxDepth: 8)
        else {
            let what = "\(name) gets \(response.status) for \(method) \(path): \(response.body)"
            site.world.report(.wrongResponse, what)
            return nil
        }
        return Response(status: response.status, json: json)
    }

    private func exchange(_ request: AdminRequest, _ watch: () -> Void) async -> AdminResponse? {
        let machines = site.world.nodes.filter(\.isUp)
        guard let machine = machines.randomElement(using: &site.client.generator),
            let node = machine.node, let loop = machine.platform?.loops[0]
        else { return nil }
        let exchange = Exchange(PortMemory.Lease(of: node.proxyMemory, clock: loop.clock))
        let longestWait = site.choose([200_000, 3_000_000, 300_000_000])
        let wait =
            site.chance(oneIn: 12) ? Int64(site.client.generator.below(longestWait)) : Self.timeout
        let (deadline, incarnation) = (site.now + wait, machine.incarnation)
        Task(executorPreference: loop) { [proxy = node.proxy] in
            exchange.finish(with: await proxy.respond(to: request, from: Self.caller, in: exchange))
        }
        watch()
        while exchange.response == nil, machine.incarnation == incarnation, site.now < deadline {
            await site.client.loop.sleep(nanoseconds: min(deadline - site.now, .milliseconds(10)))
            watch()
        }
        // The action may refer to the exchange.
        defer { exchange.action = nil }
        if let response = exchange.response, !site.chance(oneIn: 20) { return response }
        guard machine.incarnation == incarnation else { return nil }
        (exchange.response == nil ? CoverageMark.httpClientLeft : .httpResponseLost).hit()
        // The node does not learn of a loss behind its socket.
        if exchange.response == nil || site.chance(oneIn: 2) { exchange.leave() }
        return nil
    }

    /// The ledger's id of a record in a response; `nil` for a tombstone without its headers.
    static func id(of record: ExactJSON) -> Int? {
        func bytes(_ json: ExactJSON?) -> [UInt8]? {
            json?.stringValue.flatMap { Base64.standard.decode(Array($0.utf8)) }
        }
        let header = record["headers"]?.arrayValue?.first {
            $0["name"]?.stringValue == SwarmClient.idHeader
        }
        return SwarmClient.id(header: bytes(header?["value"]), value: bytes(record["value"]))
    }
}

extension CoverageMark {
    static let httpClientLeft = Self("http-client-left")
    static let httpResponseLost = Self("http-response-lost")
    static let httpProduceFailed = Self("http-produce-failed")
    /// An acceptance was confirmed while a return of its job would fail the run.
    static let httpJobAccepted = Self("http-job-accepted")
    static let httpLockRenewed = Self("http-lock-renewed")
    static let httpLockEnded = Self("http-lock-ended")
    static let httpAcknowledgementRepeated = Self("http-acknowledgement-repeated")
    static let httpOffsetsCommitted = Self("http-offsets-committed")

    static let httpMarks: [Self] = [
        httpClientLeft, httpResponseLost, httpProduceFailed, httpJobAccepted, httpLockRenewed,
        httpLockEnded, httpAcknowledgementRepeated, httpOffsetsCommitted,
    ]
}
