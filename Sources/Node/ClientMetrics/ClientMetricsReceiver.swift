import Bytes
import ClusterMetadata
import Compression
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform
import ServerDefaults
import Synchronization

/// One push of a client.
package struct ClientPush: Sendable {
    package var instance = KafkaUUID.zero
    package var subscriptionID: Int32 = 0
    /// The client is closing, and sends this push regardless of its interval.
    package var isTerminating = false
    package var compression: Int8 = 0
    package var payload = ByteSlice()

    package init() {}
}

/// Assigns subscriptions to clients, and keeps the metrics that they push (KIP-714).
///
/// Its methods match patterns, decompress and decode, so no event loop calls them.
package final class ClientMetricsReceiver: Sendable {
    /// In the order of preference.
    package static let codecs: [Codec] = [.zstd, .lz4, .gzip, .snappy]

    private struct Compiled {
        var configs: [String: [String: String]] = [:]
        var subscriptions: [ClientMetricsSubscription] = []
    }

    package let maxPushBytes: Int
    let clock: any Clock
    private let published: PublishedImage
    private let table: Mutex<ClientTable>
    private let compiled = Mutex(Compiled())
    private let decompressor = Mutex(Decompressor())
    private let generator: Mutex<SeededGenerator>
    private let metrics: MetricsRegistry
    private let droppedPoints: Counter

    package init(
        _ settings: BrokerSettings,
        published: PublishedImage,
        metrics: MetricsRegistry,
        clock: any Clock,
        generator: SeededGenerator
    ) {
        maxPushBytes = settings.options.telemetryMaxBytes
        table = Mutex(
            ClientTable(maxBytes: (settings.stateBytes ?? settings.options.memoryBytes) / 16)
        )
        self.published = published
        self.metrics = metrics
        self.clock = clock
        self.generator = Mutex(generator)
        droppedPoints = metrics.counter(
            "chronik_client_points_dropped_total",
            "Pushed data points that were not kept: beyond a limit, or not a finite gauge or sum."
        )
        _ = pushes(.none)
    }

    /// A client without an instance id gets one; it enters the table only with its first push.
    package func subscribe(
        _ asked: KafkaUUID,
        _ origin: ClientOrigin
    ) -> (instance: KafkaUUID, subscription: ClientSubscription) {
        let instance = asked == .zero ? generator.withLock { KafkaUUID(from: &$0) } : asked
        table.withLock { $0.subscribe(.init(instance, origin)) }
        return (instance, subscription(of: instance, origin))
    }

    package func receive(_ push: ClientPush, from origin: ClientOrigin) -> ErrorCode {
        let code = outcome(of: push, from: origin)
        pushes(code).increment()
        return code
    }

    /// A copy to read without the lock.
    func currentTable(at now: MonotonicTime) -> ClientTable {
        table.withLock { table in
            table.expire(at: now)
            return table
        }
    }

    private func pushes(_ code: ErrorCode) -> Counter {
        metrics.counter(
            "chronik_client_pushes_total",
            "Pushes of client metrics, by the error of the response.",
            labels: ["error": code.name]
        )
    }

    private func outcome(of push: ClientPush, from origin: ClientOrigin) -> ErrorCode {
        // Kafka reserves the ids 0 and 1.
        guard push.instance.high != 0 || push.instance.low > 1 else { return .invalidRequest }
        let (key, now) = (ClientTable.Key(push.instance, origin), clock.monotonic)
        let known = currentTable(at: now).instances[key]
        guard known?.phase != .terminated else { return .invalidRequest }
        let subscription = subscription(of: push.instance, origin)
        guard push.subscriptionID == subscription.id else { return .unknownSubscriptionId }
        guard !subscription.metrics.isEmpty else { return .none }
        guard push.isTerminating || known?.isEarly(at: now) != true else {
            return .throttlingQuotaExceeded
        }
        var instance = ClientTable.Instance(
            origin: origin,
            intervalMilliseconds: subscription.intervalMilliseconds,
            pushedAt: now,
            phase: push.isTerminating ? .terminated : .pushing
        )
        var points: [DataPoint] = []
        do {
            let decoded = try decode(push)
            droppedPoints.increment(by: decoded.dropped)
            points = decoded.points.filter { subscription.includes($0.key.name) }
        } catch {
            instance.error = error.code
        }
        // After this error a client pushes again at its next interval.
        guard let dropped = table.withLock({ $0.store(instance, points, as: key) }) else {
            return .throttlingQuotaExceeded
        }
        droppedPoints.increment(by: dropped)
        return instance.error
    }

    private func subscription(of instance: KafkaUUID, _ origin: ClientOrigin) -> ClientSubscription
    {
        let configs = published.read { $0.entityConfigs.clientMetrics }
        let all = compiled.withLock { compiled in
            if compiled.configs != configs {
                // The metadata leader has compiled each subscription before committing it.
                let valid = configs.values.compactMap { try? ClientMetricsSubscription($0) }
                compiled = Compiled(configs: configs, subscriptions: valid)
            }
            return compiled.subscriptions
        }
        return ClientSubscription(of: instance, origin, among: all)
    }

    private struct Refusal: Error { let code: ErrorCode }

    private func decode(_ push: ClientPush) throws(Refusal) -> OTLPDecoder {
        guard let codec = Codec(rawValue: UInt8(bitPattern: push.compression)) else {
            throw Refusal(code: .unsupportedCompressionType)
        }
        guard push.payload.count <= maxPushBytes else { throw Refusal(code: .telemetryTooLarge) }
        let isPlain = codec == .none || push.payload.isEmpty
        let payload = isPlain ? push.payload : try decompress(push.payload, as: codec)
        do { return try OTLPDecoder(payload) } catch { throw Refusal(code: .invalidRecord) }
    }

    private func decompress(_ payload: ByteSlice, as codec: Codec) throws(Refusal) -> ByteSlice {
        let block = ByteStorage(capacity: maxPushBytes)
        do throws(DecompressionError) {
            let count = try decompressor.withLock { (decompressor) throws(DecompressionError) in
                try payload.withUnsafeBytes { (input) throws(DecompressionError) in
                    let output = UnsafeMutableRawBufferPointer(
                        start: block.start,
                        count: maxPushBytes
                    )
                    return try decompressor.decompress(input, as: codec, into: output)
                }
            }
            return block.slice(0..<count)
        } catch {
            // After INVALID_RECORD the Java client never pushes again (KAFKA-21076).
            throw Refusal(code: error == .outputTooSmall ? .telemetryTooLarge : .invalidRecord)
        }
    }
}
