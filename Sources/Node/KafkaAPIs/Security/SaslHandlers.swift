import KafkaMessages
import KafkaProtocol
import KafkaServer
import RecordAPIs
import Security

/// SaslHandshake where no login can begin; a ``SaslLogin`` reads its own requests.
struct SaslHandshakeHandler: RequestHandler {
    static let versions = SaslVersions.handshake

    func handle(
        _ request: SaslHandshakeRequest,
        _ context: RequestContext
    ) async -> SaslHandshakeResponse? {
        let listener = context.client.listener
        if !listener.securityProtocol.usesSASL {
            context.client.report(
                "a SASL handshake reached listener \(listener.name), which has no SASL; connect with"
                    + " security.protocol=\(listener.securityProtocol.rawValue)",
                in: RequestSummary(
                    apiKey: APIKey.saslHandshake.rawValue,
                    version: context.apiVersion,
                    clientID: context.clientID
                )
            )
        }
        var response = SaslHandshakeResponse()
        response.errorCode = ErrorCode.illegalSaslState.rawValue
        return response
    }
}

/// SaslAuthenticate outside a login.
struct SaslAuthenticateHandler: RequestHandler {
    static let versions = SaslVersions.authenticate

    func handle(
        _ request: SaslAuthenticateRequest,
        _ context: RequestContext
    ) async -> SaslAuthenticateResponse? {
        var response = SaslAuthenticateResponse()
        response.errorCode = ErrorCode.illegalSaslState.rawValue
        response.errorMessage = "SaslAuthenticate is valid only after a successful SaslHandshake"
        return response
    }
}
