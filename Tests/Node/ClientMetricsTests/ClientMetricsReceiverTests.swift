import Bytes
import Compression
import KafkaProtocol
import KafkaWire
import NodeCore
import ServerDefaults
import TestSupport
import Testing

@testable import ClientMetrics

struct ClientMetricsReceiverTests {
    private let node = ReceivingNode()

    @Test func `a client gets the metrics of all that match it, at their shortest interval`() {
        node.set("all", ["metrics": nil, "interval.ms": nil])
        node.set("a", ["metrics": "p.,q.", "interval.ms": "900000", "match": "client_id=shop-.*"])
        let both = "client_software_name=librdkafka,client_source_address=10\\.0\\..*"
        node.set("b", ["metrics": "c.,p.", "interval.ms": "600000", "match": both])
        node.set("c", ["metrics": "*", "match": "client_id=shop,client_source_port=4000"])
        node.set("d", ["metrics": "*", "match": "client_id=shop-1,client_source_port=1"])
        let subscription = node.client("shop-1").subscription
        expectEqual(subscription.metrics, ["c.", "p.", "q."])
        expectEqual(subscription.intervalMilliseconds, 600_000)
        expectEqual(node.client("my-shop-1").subscription.metrics, ["c.", "p."])
        expectEqual(node.client("shop").subscription.metrics, ["*"])
    }

    @Test func `only what a subscription asks for is kept`() {
        node.set("all", ["metrics": "kept.", "match": "client_id=app"])
        let metrics = [Payloads.gauge("kept.g", 3), Payloads.gauge("other", 4)]
        expectEqual(node.client("stranger").push(metrics), .none)
        expectEqual(node.client().push(metrics), .none)
        expectEqual(node.values("metric_value"), [3])
        expectEqual(node.values("instances"), [1])
    }

    @Test func `another node accepts the push of a client that it has never seen`() {
        var client = node.client()
        client.receiver = ReceivingNode().receiver
        expectEqual(client.push(), .none)
    }

    @Test func `a client with a stale subscription asks again, and may push at once`() {
        var client = node.client()
        expectEqual(client.push(), .none)
        node.set("other", ["metrics": "x", "match": "client_id=nobody"])
        node.advance(milliseconds: 1000)
        expectEqual(client.push(), .none)
        node.set("all", ["interval.ms": "2000"])
        expectEqual(client.push(), .unknownSubscriptionId)
        client.subscribe()
        expectEqual(client.push(), .none)
    }

    @Test func `an early push is throttled unless it is the last`() {
        let client = node.client()
        expectEqual(client.push(), .none)
        node.advance(milliseconds: 500)
        expectEqual(client.push(), .throttlingQuotaExceeded)
        node.advance(milliseconds: 500)
        expectEqual(client.push(), .none)
        expectEqual(client.push { $0.isTerminating = true }, .none)
        node.advance(milliseconds: 1000)
        expectEqual(client.push(), .invalidRequest)
    }

    @Test func `another user cannot end an instance by its id`() {
        let client = node.client()
        var other = node.client(user: "User:b")
        other.id = client.id
        expectEqual(other.push { $0.isTerminating = true }, .none)
        expectEqual(client.push(), .none)
    }

    @Test func `bad pushes get Kafka's errors`() {
        expectEqual(node.client().push { $0.instance = .zero }, .invalidRequest)
        expectEqual(node.client().push { $0.compression = -1 }, .unsupportedCompressionType)
        expectEqual(node.client().push { $0.compression = 1 }, .invalidRecord)
        expectEqual(node.client().push { $0.payload = $0.payload.prefix(3) }, .invalidRecord)
        expectEqual(node.client().push(as: .zstd) { $0.payload = ByteSlice() }, .none)
    }

    // Scenario 64: KAFKA-21076.
    @Test(arguments: Codec.allCases)
    func `scenario 64: a push that is too large once expanded gets 118, and the next is kept`(
        codec: Codec
    ) {
        let fitting = Array(repeating: Payloads.gauge("g", 5), count: 100)
        let node = ReceivingNode { $0.options.telemetryMaxBytes = Payloads.push(fitting).count }
        let client = node.client()
        let code = client.push(fitting + fitting, as: codec) {
            expectTrue(codec == .none || $0.payload.count < node.receiver.maxPushBytes)
        }
        expectEqual(code, .telemetryTooLarge)
        expectEqual(node.receiver.reports(of: nil).map(\.state), [.refused])
        node.advance(milliseconds: 1000)
        expectEqual(client.push(fitting, as: codec), .none)
        expectEqual(node.values("metric_value"), [5])
    }

    @Test func `a full table refuses new instances, and frees all that expires`() {
        let node = ReceivingNode { $0.stateBytes = 16 * 10_000 }
        let metrics = [Payloads.gauge("g", 1), Payloads.sum("s", 1)]
        let clients = (0..<20).map { node.client("app-\($0)") }
        let codes = clients.map { $0.push(metrics) }
        expectEqual(codes.first, ErrorCode.none)
        expectEqual(codes.last, .throttlingQuotaExceeded)
        expectEqual(node.values("instances"), [Double(codes.count { $0 == .none })])
        #expect(node.values("memory_bytes")[0] <= 10_000)
        node.advance(milliseconds: 1000)
        expectEqual(clients[0].push(metrics), .none)
        node.advance(milliseconds: 61_000)
        expectEqual(node.values("memory_bytes"), [0])
        expectEqual(node.scrape("metric_"), [])
        expectEqual(clients[19].push(metrics), .none)
    }

    @Test func `the instances of a client id are one series, whose counter never falls`() {
        func metrics(_ value: Double) -> [[UInt8]] {
            ["l.avg", "l.max", "l.min", "rate"].map { Payloads.gauge($0, value) }
                + [Payloads.sum("delta", 3, isDelta: true), Payloads.sum("total", Int64(value))]
        }
        let (first, second) = (node.client(), node.client())
        expectEqual([first.push(metrics(2)), second.push(metrics(6))], [.none, .none])
        expectEqual(node.values("metric_value"), [4, 6, 2, 8])
        expectEqual(node.values("metric_total"), [6, 8])
        expectEqual(second.push(metrics(7)) { $0.isTerminating = true }, .none)
        expectEqual(node.values("metric_value"), [2, 2, 2, 2])
        node.advance(milliseconds: 50_000)
        expectEqual(node.values("metric_value"), [])
        expectEqual(first.push(metrics(3)), .none)
        node.advance(milliseconds: 11_000)
        expectEqual(node.values("instances"), [1])
        expectEqual(node.values("metric_total"), [12, 10])
    }

    @Test func `a client with many series does not displace the others`() {
        let node = ReceivingNode { $0.options.maxClientMetricSeries = 10 }
        expectEqual(node.client("a").push((0..<50).map { Payloads.gauge("g\($0)", 1) }), .none)
        expectEqual(node.client("b").push((0..<3).map { Payloads.gauge("g\($0)", 2) }), .none)
        expectEqual(node.values("metric_value").sorted(), [1, 1, 1, 1, 1, 1, 1, 2, 2, 2])
        expectEqual(node.values("omitted_series"), [43])
    }

    @Test func `a client's text stays inside its labels`() {
        let client = node.client(String(wireBytes: Array("a\"} 1\n".utf8) + [0xff]))
        expectEqual(
            client.push([Payloads.gauge("n\\\r", 1, Payloads.attribute("le", "\""))]),
            .none
        )
        let expected = #"{client_id="a\"} 1??",name="n\\?",topic="",attributes="le=\""} 1"#
        expectEqual(node.scrape("metric_value"), [expected.replacing("?", with: "\u{fffd}")])
    }

    @Test func `reports reach another node whole`() throws {
        let client = node.client()
        expectEqual(client.push([Payloads.gauge("g", 0.25), Payloads.sum("s", 9)]), .none)
        expectEqual(node.client().push(), .none)
        let reports = node.receiver.reports(of: client.id)
        expectEqual(reports.map { $0.values.map(\.value) }, [[0.25, 9]])
        let layout = ClientReport.listLayout
        try expectEqual(layout.decode(layout.encode(reports)), reports)
    }
}
