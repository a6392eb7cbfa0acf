import KafkaMessages
import KafkaServer

/// The destination of a handler's response.
package struct HandlerResponse<Request: KafkaRequest>: Sendable {
    package let pending: PendingResponse
    package let version: Int16
    package let correlationID: Int32
    package let maxResponseBytes: Int
    /// Audits the response, or adds the items that were not authorized.
    var amendment: Authorization<Request>.Amendment?

    /// Sends the response; `nil` if the request gets none.
    package func send(_ response: Request.Response?) {
        var response = response
        if let amendment {
            guard var amended = response.take() else { return close(.refusedWithoutResponse) }
            amendment(&amended)
            response = amended
        }
        if let usage = pending.usage {
            pending.end(usage.finish(response, recordBytes: pending.recordBytes, encode: encode))
        } else {
            pending.end(response.map(encode) ?? .noResponse)
        }
    }

    private func encode(_ response: Request.Response) -> RequestOutcome {
        ResponseFrame.encode(
            response,
            version: version,
            headerVersion: Request.apiKey.responseHeaderVersion(for: version),
            correlationID: correlationID,
            copiedBytes: pending.copiedBytes,
            limit: maxResponseBytes + pending.recordBytes
        ) { pending.errors = ResponseErrors($0, in: response) }
    }

    /// Closes the connection of a request that takes no response, and counts the errors that
    /// `response` would have reported.
    func close(_ end: ConnectionEnd, insteadOf response: Request.Response) {
        var response = response
        amendment?(&response)
        _ = encode(response)
        close(end)
    }

    /// Closes the connection, for a failure that cannot be reported in any other way.
    package func close(_ end: ConnectionEnd) { pending.end(.close(end.reason)) }
}
