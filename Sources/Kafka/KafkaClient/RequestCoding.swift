import Bytes
import KafkaMessages

extension KafkaRequest {
    /// The whole frame of this request, with its length.
    package func frame(
        version: Int16,
        correlationID: Int32,
        clientID: String
    ) throws(EncodingError) -> ByteRope {
        var writer = ByteWriter(capacity: 1024)
        writer.write(Int32(0))
        try write(to: &writer, version: version, correlationID: correlationID, clientID: clientID)
        return writer.finishLengthPrefixed()
    }

    /// Writes the request header and the request, without the frame's length.
    package func write(
        to writer: inout ByteWriter,
        version: Int16,
        correlationID: Int32,
        clientID: String
    ) throws(EncodingError) {
        var header = RequestHeader()
        header.requestApiKey = Self.apiKey.rawValue
        header.requestApiVersion = version
        header.correlationId = correlationID
        header.clientId = clientID
        try header.encode(into: &writer, version: Self.apiKey.requestHeaderVersion(for: version))
        try encode(into: &writer, version: version)
    }

    /// Decodes a frame, without its length, as the response to the request with that id.
    package static func response(
        in frame: ByteSlice,
        version: Int16,
        correlationID: Int32
    ) throws(ClientError) -> Response {
        var reader = ByteReader(frame)
        let header: ResponseHeader
        do {
            header = try ResponseHeader(
                from: &reader,
                version: apiKey.responseHeaderVersion(for: version)
            )
            if header.correlationId == correlationID {
                return try Response(from: &reader, version: version)
            }
        } catch {
            throw .malformedResponse("\(Response.name) version \(version): \(error)")
        }
        throw .malformedResponse("response \(header.correlationId) to request \(correlationID)")
    }
}
