import KafkaWire
import Security

/// The client's message of OAUTHBEARER: `n,[a=name],^Aauth=Bearer token^A[key=value^A]^A` (RFC 7628).
///
/// Extensions that arrive are checked and ignored, as by Kafka's own validator.
package struct OAuthBearerMessage {
    private static let separator: UInt8 = 1

    package let authorizationID: String?
    package let token: [UInt8]
    private var extensions: [String: String] = [:]

    package init(authorizationID: String? = nil, token: [UInt8], extensions: [String: String] = [:])
    {
        self.extensions = extensions
        self.authorizationID = authorizationID
        self.token = token
    }

    package init(_ message: [UInt8]) throws(MalformedSaslMessage) {
        var rest = message[...]
        authorizationID = try GS2Header(from: &rest).authorizationID
        guard rest.popFirst() == Self.separator, rest.popLast() == Self.separator,
            rest.popLast() == Self.separator
        else { throw MalformedSaslMessage("the attributes are not enclosed in separators") }
        let attributes = try SaslAttribute.list(rest, separator: Self.separator)
        let isText = { (byte: UInt8) in byte.isVisibleASCII || " \t\r\n".utf8.contains(byte) }
        guard attributes.allSatisfy({ $0.value.allSatisfy(isText) }) else {
            throw MalformedSaslMessage("an attribute is not ASCII text")
        }
        let auth = attributes.filter { $0.key == "auth" }
        guard auth.count == 1 else { throw MalformedSaslMessage("expected one attribute auth") }
        token = try Self.token(in: auth[0].value)
    }

    /// `Bearer`, spaces, and a `b64token` of RFC 6750.
    private static func token(in auth: ArraySlice<UInt8>) throws(MalformedSaslMessage) -> [UInt8] {
        let space = UInt8(ascii: " ")
        let scheme = auth.prefix { $0 != space }
        let token = auth.dropFirst(scheme.count).drop { $0 == space }
        let body = token.prefix {
            $0.isASCIILetter || $0.isASCIIDigit || "-._~+/".utf8.contains($0)
        }
        guard scheme.isWord("bearer"), !body.isEmpty,
            token.dropFirst(body.count).allSatisfy({ $0 == UInt8(ascii: "=") })
        else { throw MalformedSaslMessage("the attribute auth is not a bearer token") }
        return Array(token)
    }

    package var bytes: [UInt8] {
        var bytes = GS2Header(authorizationID: authorizationID).bytes + [Self.separator]
        bytes += Array("auth=Bearer ".utf8) + token
        for (key, value) in extensions.sorted(by: { $0.key < $1.key }) {
            bytes += [Self.separator] + Array("\(key)=\(value)".utf8)
        }
        return bytes + [Self.separator, Self.separator]
    }
}

/// The server's side of OAUTHBEARER.
package struct OAuthBearerServer: SaslExchange {
    private static let invalidToken = #"{"status":"invalid_token"}"#

    private let validator: any TokenValidator

    package init(validator: any TokenValidator) { self.validator = validator }

    package func respond(to message: [UInt8]) async -> SaslStep {
        let login: OAuthBearerMessage
        do {
            login = try OAuthBearerMessage(message)
        } catch {
            return .failed(.malformed(error))
        }
        switch await validator.validate(login.token) {
        case .valid(let claims):
            let user = claims.principal.name
            guard login.authorizationID ?? user == user else {
                return .failed(.otherAuthorizationID(user: user))
            }
            return .authenticated(
                user: user,
                message: [],
                expiresAt: claims.expiresAt,
                groups: claims.groups ?? []
            )
        case .invalid(let reason):
            let error = Self.invalidToken
            return .failed(
                SaslFailure(reason: reason, message: error, challenge: Array(error.utf8))
            )
        case .unavailable(let reason): return .unavailable(reason: reason)
        }
    }
}
