import Bytes
import ClientMetrics
import Compression
import KafkaMessages
import KafkaProtocol
import KafkaServer
import Platform
import RecordAPIs
import Security

/// GetTelemetrySubscriptions: which metrics a client is to push, and how often (KIP-714).
struct GetTelemetrySubscriptionsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0
    let receiver: ClientMetricsReceiver
    let worker: Worker

    func handle(
        _ request: GetTelemetrySubscriptionsRequest,
        _ context: RequestContext
    ) async -> GetTelemetrySubscriptionsResponse? {
        let (instance, subscription) = await worker.run { [receiver] in
            receiver.subscribe(request.clientInstanceId, ClientOrigin(context))
        }
        var response = GetTelemetrySubscriptionsResponse()
        (response.clientInstanceId, response.subscriptionId) = (instance, subscription.id)
        response.requestedMetrics = subscription.metrics
        response.pushIntervalMs = subscription.intervalMilliseconds
        response.acceptedCompressionTypes = ClientMetricsReceiver.codecs.map { Int8($0.rawValue) }
        response.telemetryMaxBytes = Int32(clamping: receiver.maxPushBytes)
        // Increases add up over instances, and over the nodes that a client turns to.
        response.deltaTemporality = true
        return response
    }
}

/// PushTelemetry: a client's metrics, as OTLP (KIP-714).
struct PushTelemetryHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0
    let receiver: ClientMetricsReceiver
    let worker: Worker

    func handle(
        _ request: NullablePushRequest,
        _ context: RequestContext
    ) async -> PushTelemetryResponse? {
        var response = PushTelemetryResponse()
        response.errorCode = await worker.run { [receiver] in
            receiver.receive(request.push, from: ClientOrigin(context)).rawValue
        }
        return response
    }
}

/// `PushTelemetryRequest`, but with a null payload read as an empty one.
///
/// The schema forbids null, yet librdkafka sends it when it has no metric to push (its issue 4912).
struct NullablePushRequest: KafkaRequest {
    typealias Response = PushTelemetryResponse
    static let name = PushTelemetryRequest.name
    static let apiKey = PushTelemetryRequest.apiKey
    static let validVersions: ClosedRange<Int16> = 0...0
    static func isFlexible(version: Int16) -> Bool { true }

    private(set) var push = ClientPush()

    init(from reader: inout ByteReader, version: Int16) throws(MalformedBytes) {
        push.instance = try reader.readUUID()
        push.subscriptionID = try reader.readInt32()
        push.isTerminating = try reader.readBool()
        push.compression = try reader.readInt8()
        push.payload =
            try reader.readBytes(flexible: true, nullable: true, field: "Metrics") ?? ByteSlice()
        _ = try reader.readTaggedFields()
    }

    func encode(into writer: inout ByteWriter, version: Int16) throws(EncodingError) {
        var request = PushTelemetryRequest()
        (request.clientInstanceId, request.subscriptionId) = (push.instance, push.subscriptionID)
        (request.terminating, request.compressionType) = (push.isTerminating, push.compression)
        request.metrics = push.payload
        try request.encode(into: &writer, version: version)
    }
}

extension ClientOrigin {
    fileprivate init(_ context: RequestContext) {
        let software = context.client.state(ClientSoftware.self).current
        self.init(
            clientID: context.clientID,
            softwareName: software?.name ?? "unknown",
            softwareVersion: software?.version ?? "unknown",
            principal: context.identity.principal.description,
            host: context.identity.host,
            port: SocketAddress(context.client.peer)?.port ?? 0
        )
    }
}
