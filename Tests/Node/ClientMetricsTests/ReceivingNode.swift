import Bytes
import ClusterMetadata
import Compression
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform
import ServerDefaults
import Synchronization

@testable import ClientMetrics

/// A receiver with its metrics, on a clock that only the test moves.
struct ReceivingNode {
    private final class ManualClock: Clock {
        let now = Atomic<Int64>(0)
        var monotonicNanoseconds: Int64 { now.load(ordering: .relaxed) }
        var wallMilliseconds: Int64 { 0 }
    }

    let receiver: ClientMetricsReceiver
    private let published = PublishedImage()
    private let clock = ManualClock()
    private let registry = MetricsRegistry()
    private let series: ClientSeries

    /// It has the subscription "all", to every metric each second.
    init(_ configure: (inout BrokerSettings) -> Void = { _ in }) {
        var settings = BrokerSettings()
        configure(&settings)
        receiver = ClientMetricsReceiver(
            settings,
            published: published,
            metrics: registry,
            clock: clock,
            generator: SeededGenerator(seed: 1)
        )
        series = ClientSeries(
            of: receiver,
            maxSeries: settings.options.maxClientMetricSeries,
            in: registry
        )
        set("all", ["metrics": "*", "interval.ms": "1000"])
    }

    func set(_ name: String, _ values: KeyValuePairs<String, String?>) {
        var image = published.current
        for (key, value) in values {
            image.replay(.entityConfig(.clientMetrics(name), key: key, value: value))
        }
        published.publish(image)
    }

    func advance(milliseconds: Int64) {
        clock.now.add(milliseconds * 1_000_000, ordering: .relaxed)
    }

    /// A client that has asked for its subscription.
    func client(_ clientID: String = "app", user: String = "User:a") -> PushingClient {
        let origin = ClientOrigin(
            clientID: clientID,
            softwareName: "librdkafka",
            softwareVersion: "2.16.0",
            principal: user,
            host: "10.0.0.7",
            port: 4000
        )
        let (id, subscription) = receiver.subscribe(.zero, origin)
        return PushingClient(receiver: receiver, origin: origin, id: id, subscription: subscription)
    }

    /// The lines of a scrape that begin with `chronik_client_` and `prefix`, without those.
    func scrape(_ prefix: String) -> [String] {
        series.update()
        let whole = "chronik_client_" + prefix
        return registry.prometheusText().split(separator: "\n").filter { $0.hasPrefix(whole) }
            .map { String($0.dropFirst(whole.count)) }
    }

    /// Only their values.
    func values(_ prefix: String) -> [Double] {
        scrape(prefix).compactMap { $0.split(separator: " ").last.flatMap { Double($0) } }
    }
}

struct PushingClient {
    var receiver: ClientMetricsReceiver
    var origin: ClientOrigin
    var id: KafkaUUID
    var subscription: ClientSubscription

    mutating func subscribe() { subscription = receiver.subscribe(id, origin).subscription }

    func push(
        _ metrics: [[UInt8]] = [Payloads.gauge("g", 1)],
        as codec: Codec = .none,
        _ change: (inout ClientPush) -> Void = { _ in }
    ) -> ErrorCode {
        var push = ClientPush()
        (push.instance, push.subscriptionID) = (id, subscription.id)
        push.compression = Int8(codec.rawValue)
        push.payload = Payloads.push(metrics).withUnsafeBytes { Compressor(codec).compress($0) }
        change(&push)
        return receiver.receive(push, from: origin)
    }
}
