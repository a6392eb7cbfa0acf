import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// Carries a mechanism's messages: bare after SaslHandshake 0, else in SaslAuthenticate.
struct TokenFraming {
    let channel: LoginChannel
    let isBare: Bool
    /// The maximum length of a frame.
    let limit: Int

    /// The client's next message, and the header of its request unless it is bare.
    func read() async throws(LoginError) -> (token: [UInt8], request: RequestHeader?) {
        if isBare { return (try await channel.readBareToken(limit: limit), nil) }
        let frame = try await channel.readRequest(limit: limit)
        guard frame.loadBigEndian(at: 0) == APIKey.saslAuthenticate.rawValue else {
            // The frame may be a bare token, so none of its bytes go to the log.
            throw .refused("expected SaslAuthenticate after SaslHandshake")
        }
        let (request, header): (SaslAuthenticateRequest, RequestHeader) = try LoginChannel.decode(
            frame,
            versions: SaslVersions.authenticate
        )
        return (request.authBytes.array, header)
    }

    func write(
        _ token: [UInt8],
        sessionMilliseconds: Milliseconds = 0,
        to request: RequestHeader?
    ) async throws(LoginError) {
        guard let request else { return try await channel.writeBareToken(token) }
        var response = SaslAuthenticateResponse()
        response.authBytes = ByteSlice(token)
        response.sessionLifetimeMs = sessionMilliseconds.rawValue
        try await channel.write(response, to: request)
    }

    /// A client that sends bare tokens learns of an error only by the end of its connection.
    func writeError(_ message: String, to request: RequestHeader?) async throws(LoginError) {
        guard let request else { return }
        var response = SaslAuthenticateResponse()
        response.errorCode = ErrorCode.saslAuthenticationFailed.rawValue
        response.errorMessage = message
        try await channel.write(response, to: request)
    }
}
