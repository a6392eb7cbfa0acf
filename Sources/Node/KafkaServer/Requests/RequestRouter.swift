import Bytes
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform

/// Finds the handler of a request.
package final class RequestRouter: Sendable {
    private let handlers: [AnyRequestHandler?]
    package let budget: MemoryBudget
    package let traffic: TrafficMetrics
    let racks: RackTraffic?
    let stalledReaders: Counter
    private let refusals: ProduceRefusals?
    let quotas: ClientQuotas?
    /// `nil` on a node without a SASL listener.
    package let authenticator: Authenticator?
    private let accessControl: AccessControl?
    private let gate: (any ProduceAdmitting)?
    private let latencies: [LatencyHistogram?]

    package init(
        handlers registered: [AnyRequestHandler],
        budget: MemoryBudget,
        gate: (any ProduceAdmitting)? = nil,
        quotas: ClientQuotas? = nil,
        authenticator: Authenticator? = nil,
        accessControl: AccessControl? = nil,
        published: PublishedImage? = nil,
        racks: RackTraffic? = nil,
        metrics: MetricsRegistry
    ) {
        let highest = registered.map { Int($0.api.rawValue) }.max() ?? 0
        var handlers = [AnyRequestHandler?](repeating: nil, count: highest + 1)
        var latencies = [LatencyHistogram?](repeating: nil, count: highest + 1)
        for handler in registered {
            precondition(
                handlers[Int(handler.api.rawValue)] == nil,
                "two handlers of \(handler.api)"
            )
            handlers[Int(handler.api.rawValue)] = handler
            latencies[Int(handler.api.rawValue)] = metrics.histogram(
                "chronik_request_latency_seconds",
                "Time from a request's arrival to its response.",
                labels: ["api": "\(handler.api)"]
            )
        }
        self.handlers = handlers
        self.latencies = latencies
        self.budget = budget
        traffic = TrafficMetrics(in: metrics)
        self.racks = racks
        refusals = published.map { ProduceRefusals(in: metrics, published: $0) }
        stalledReaders = metrics.counter(
            "chronik_stalled_readers_closed_total",
            "Connections closed because they did not read their responses while memory was short."
        )
        metrics.sampled(
            "chronik_memory_response_bytes",
            "Memory of responses that are not sent yet; part of chronik_memory_held_bytes.",
            kind: .gauge
        ) { Double(budget.responses.bytes) }
        self.gate = gate
        self.quotas = quotas
        self.authenticator = authenticator
        self.accessControl = accessControl
    }

    private func handler(of key: Int16) -> AnyRequestHandler? {
        key >= 0 && Int(key) < handlers.count ? handlers[Int(key)] : nil
    }

    package func latency(of api: APIKey) -> LatencyHistogram? {
        latencies[checked: Int32(api.rawValue)] ?? nil
    }

    /// Counts the errors of a client's request that has ended.
    func countErrors(of response: PendingResponse) {
        guard let errors = response.errors.take(), let origin = response.origin else { return }
        traffic.errors.count(errors.codes, api: origin.apiKey)
        refusals?.count(errors.topics)
    }

    /// Whether a request may start while earlier ones of the same API are in progress.
    ///
    /// Such requests hand their writes to the log in start order, before they first suspend, so
    /// each still sees the effects of earlier ones.
    static func isPipelined(_ apiKey: Int16) -> Bool {
        apiKey == APIKey.produce.rawValue || apiKey == APIKey.offsetCommit.rawValue
    }

    /// Starts the request in a frame, and runs it up to its ordering point.
    ///
    /// - Throws: An error that closes the connection before the request has started: a malformed or
    ///   oversized header or body, or an API or version for which the broker has no response.
    package func begin(
        _ frame: ByteSlice,
        from client: ClientConnection,
        _ pending: PendingResponse
    ) throws {
        var reader = ByteReader(frame)
        let key: Int16 = try reader.read()
        let version: Int16 = try reader.read()
        let correlationID: Int32 = try reader.read()
        let limits = budget.messages
        reader = ByteReader(frame)
        reader.elementsLeft = limits.maxElements
        let handler = self.handler(of: key)
        guard let handler, handler.versions.contains(version) else {
            // Every header that has a client id has it in the same place.
            let header = try? RequestHeader(from: &reader, version: 1)
            let origin = RequestSummary(
                apiKey: key,
                version: version,
                clientID: header?.clientId ?? ""
            )
            pending.origin = origin
            guard let handler else { throw RequestError.unknownAPI(key) }
            pending.errors = ResponseErrors([ErrorCode.unsupportedVersion.rawValue])
            return pending.end(try refuse(origin, correlationID, &reader, handler, from: client))
        }
        let header = try RequestHeader(
            from: &reader,
            version: handler.api.requestHeaderVersion(for: version)
        )
        let identity = client.identity
        let accessControl = accessControl?.ifActive
        let cached = accessControl.flatMap {
            pending.cache?.access($0, client: identity, api: handler.api)
        }
        let context = RequestContext(
            client: client,
            identity: identity,
            access: cached ?? Access(accessControl, client: identity, api: handler.api),
            clientID: header.clientId ?? "",
            apiVersion: version,
            correlationID: correlationID,
            budget: budget
        )
        pending.origin = RequestSummary(apiKey: key, version: version, clientID: context.clientID)
        pending.latency = latencies[Int(key)]
        guard frame.count <= limits.maxRequestBytes || handler.api == .produce else {
            throw RequestError.tooLarge(frame.count, limit: limits.maxRequestBytes)
        }
        do throws(MalformedBytes) {
            // Bytes after the body are ignored, as in Kafka: librdkafka asks for all topics with a
            // Metadata request that is three bytes too long.
            try handler.begin(&reader, context, pending)
        } catch {
            guard case .invalidLength(let count) = error, count > reader.elementsLeft,
                count <= reader.remaining
            else { throw error }
            throw RequestError.tooManyElements(limit: limits.maxElements)
        }
        pending.elements = limits.maxElements - reader.elementsLeft
    }

    /// The response to a version that the broker does not serve, where its client can decode one.
    private func refuse(
        _ request: RequestSummary,
        _ correlationID: Int32,
        _ body: inout ByteReader,
        _ handler: AnyRequestHandler,
        from client: ClientConnection
    ) throws -> RequestOutcome {
        // Clients start with their newest version, and learn the supported ones from the response
        // (KIP-511).
        if handler.api == .apiVersions {
            var response = ApiVersionsResponse()
            response.errorCode = ErrorCode.unsupportedVersion.rawValue
            response.apiKeys = [.init(.apiVersions, handler.versions)]
            // Every client can read version 0.
            return ResponseFrame.encode(
                response,
                version: 0,
                headerVersion: 0,
                correlationID: correlationID
            ) { _ in }
        }
        let failure = RequestError.unsupportedVersion(served: handler.versions)
        guard let retired = RetiredVersion(of: handler.api, request.version) else { throw failure }
        let limit = budget.messages.maxResponseBytes
        var writer = ResponseFrame.begin(correlationID: correlationID, limit: limit)
        guard (try? retired.refuse(&body, into: &writer)) == true else { throw failure }
        client.report("refusing a request: \(failure)", in: request)
        return ResponseFrame.finish(writer, limit: limit)
    }

    /// Whether a request of this API must wait for ``admit(_:from:)`` before it begins.
    package func mustPassGate(_ apiKey: Int16) -> Bool {
        apiKey == APIKey.produce.rawValue && gate?.isOpen == false
    }

    /// Waits until a produce may begin; false if the WAL has no space for it then.
    package func admit(_ frame: ByteSlice, from client: ClientConnection) async -> Bool {
        guard let gate else { return true }
        budget.add(frame.count)
        defer { budget.add(-frame.count) }
        return await gate.admit(
            bytes: frame.count,
            timeoutMs: { (try? self.decodeProduce(frame))?.effectiveTimeoutMs ?? 0 },
            since: client.loop.clock.monotonic,
            from: client,
            on: client.loop
        )
    }

    /// `nil` for a version that is not served; ``begin(_:from:_:)`` reports what is wrong.
    func decodeProduce(_ frame: ByteSlice) throws -> ProduceRequest? {
        var reader = ByteReader(frame)
        let _: Int16 = try reader.read()
        let version: Int16 = try reader.read()
        guard handler(of: APIKey.produce.rawValue)?.versions.contains(version) == true else {
            return nil
        }
        reader = ByteReader(frame)
        reader.elementsLeft = budget.messages.maxElements
        _ = try RequestHeader(
            from: &reader,
            version: APIKey.produce.requestHeaderVersion(for: version)
        )
        return try ProduceRequest(from: &reader, version: version)
    }
}

/// Why a request could not be routed.
enum RequestError: Error, CustomStringConvertible {
    case unknownAPI(Int16)
    case unsupportedVersion(served: ClosedRange<Int16>)
    case tooLarge(Int, limit: Int)
    case tooManyElements(limit: Int)

    var description: String {
        switch self {
        case .unknownAPI(let key): "unknown API key \(key)"
        case .unsupportedVersion(let served):
            "unsupported version; upgrade the client or configure it for versions"
                + " \(served.lowerBound) to \(served.upperBound) of this API"
        case .tooLarge(let bytes, let limit):
            "a request of \(bytes) bytes; the limit is \(limit): split it, or raise memory.bytes"
        case .tooManyElements(let limit):
            "a request with more than \(limit) list elements; split it"
        }
    }
}
