import Bytes
import KafkaMessages
import Platform

/// A connection to one broker that carries one request at a time; confined to its event loop.
package protocol BrokerConnection: AnyObject {
    var address: SocketAddress { get }
    var settings: ClientSettings { get }
    /// The versions that the broker speaks, by API key.
    var versions: [Int16: ClosedRange<Int16>] { get }
    var isOpen: Bool { get }
    /// Whether another request may be expected to get through.
    var isReusable: Bool { get }

    func nextCorrelationID() -> Int32

    /// Sends a frame with its length, and returns the response's frame without it.
    ///
    /// A network failure closes the connection, since the next response could be this request's.
    func exchange(
        _ frame: ByteRope,
        of api: APIKey,
        timeout: Nanoseconds
    ) async throws(ClientError) -> ByteSlice

    /// Also ends a request that waits.
    func close()
}

/// Opens the connections of a ``ClusterClient``.
package protocol BrokerConnector {
    func connect(
        to address: SocketAddress,
        _ settings: ClientSettings,
        on loop: EventLoop
    ) async throws(ClientError) -> any BrokerConnection
}

/// Connects through the network.
package struct SocketConnector: BrokerConnector {
    package init() {}

    package func connect(
        to address: SocketAddress,
        _ settings: ClientSettings,
        on loop: EventLoop
    ) async throws(ClientError) -> any BrokerConnection {
        try await SocketConnection.connect(to: address, settings, on: loop)
    }
}

extension BrokerConnection {
    /// The highest of `wanted` that both sides speak.
    package func version<Request: KafkaRequest>(
        of request: Request.Type,
        in wanted: ClosedRange<Int16> = Request.validVersions
    ) throws(ClientError) -> Int16 {
        let ours = Request.validVersions.clamped(to: wanted)
        guard let theirs = versions[Request.apiKey.rawValue] else {
            throw .unsupported("\(address) does not support \(Request.name)")
        }
        guard ours.overlaps(theirs) else {
            throw .unsupported(
                "\(address) supports \(Request.name) in versions \(theirs), but \(ours) is needed"
            )
        }
        return min(ours.upperBound, theirs.upperBound)
    }

    /// Sends the request in the highest of `versions` that the broker speaks.
    package func call<Request: KafkaRequest>(
        _ request: Request,
        versions: ClosedRange<Int16> = Request.validVersions,
        timeout: Nanoseconds? = nil
    ) async throws(ClientError) -> Request.Response {
        try await call(request, version: version(of: Request.self, in: versions), timeout: timeout)
    }

    /// `decoder` takes the decoding of a large response off the loop.
    package func call<Request: KafkaRequest>(
        _ request: Request,
        version: Int16,
        timeout: Nanoseconds? = nil,
        decoder: Worker? = nil
    ) async throws(ClientError) -> Request.Response {
        let id = nextCorrelationID()
        let bytes: ByteRope
        do {
            bytes = try request.frame(
                version: version,
                correlationID: id,
                clientID: settings.clientID
            )
        } catch {
            throw .unsupported("\(Request.name) cannot be sent to \(address): \(error)")
        }
        let timeout = timeout ?? settings.requestTimeout
        let frame = try await exchange(bytes, of: Request.apiKey, timeout: timeout)
        do throws(ClientError) {
            guard let decoder, frame.count > 16 << 10 else {
                return try Request.response(in: frame, version: version, correlationID: id)
            }
            return try await decoder.run {
                Result { () throws(ClientError) in
                    try Request.response(in: frame, version: version, correlationID: id)
                }
            }.get()
        } catch {
            close()
            throw error
        }
    }

    /// Asks the broker which versions it speaks.
    package func askVersions(
        timeout: Nanoseconds
    ) async throws(ClientError) -> [Int16: ClosedRange<Int16>] {
        // Every broker since 0.10 has version 0, and Kafka 4 has kept it (KIP-896).
        let response = try await call(ApiVersionsRequest(), version: 0, timeout: timeout)
        try ClientError.check(response.errorCode, "ApiVersions")
        var versions: [Int16: ClosedRange<Int16>] = [:]
        for api in response.apiKeys where api.minVersion <= api.maxVersion {
            versions[api.apiKey] = api.minVersion...api.maxVersion
        }
        return versions
    }
}
