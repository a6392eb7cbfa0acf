import Bytes
import HTTP
import JSONParsing
import Platform
import Security

/// Gets tokens from an OAuth provider with a client's id and secret (RFC 6749, section 4.4).
struct ClientCredentialsGrant: Sendable {
    /// The lifetime of a token that states no expiry.
    private static let defaultSeconds: Int64 = 60
    private static let maxSeconds: Int64 = 7 * 86_400

    let endpoint: HTTPURL
    let clientID: String
    let secret: KeyPassword
    let scope: String?
    let audience: String?
    /// The RFC requires id and secret to be percent-encoded; Kafka's default, and some providers,
    /// do not.
    let encodesHeader: Bool
    let extensions: [String: String]

    var request: HTTPRequest {
        let login = [clientID, secret.text].map { encodesHeader ? $0.percentEncoded() : $0 }
        var form = ["grant_type": "client_credentials"]
        form["scope"] = scope
        form["audience"] = audience
        var request = HTTPRequest(.post, endpoint)
        request.headers = [
            "accept": "application/json", "content-type": "application/x-www-form-urlencoded",
            "authorization": "Basic "
                + Base64.standard.encode(Array(login.joined(separator: ":").utf8)),
        ]
        request.body = ByteSlice(HTTPURL.encode(form))
        return request
    }

    func token(
        through http: any HTTPClient,
        clock: any Clock
    ) async throws(TokenError) -> RenewedTokens.Issued {
        let response: HTTPResponse
        do {
            response = try await http.send(request)
        } catch {
            throw failure(error.detail)
        }
        return try token(in: response, atMilliseconds: clock.wallMilliseconds)
    }

    /// Reads the token; an error quotes only the response's error code, since the rest may repeat
    /// the secret.
    func token(
        in response: HTTPResponse,
        atMilliseconds now: Int64
    ) throws(TokenError) -> RenewedTokens.Issued {
        let document = Self.json(response.body?.array)
        guard response.isSuccess else {
            let code = document?["error"]?.stringValue.flatMap {
                $0.utf8.count <= 40 && $0.isAlphanumeric(or: "_") && $0 != secret.text
                    ? " " + $0 : nil
            }
            throw failure(
                "HTTP \(response.status)\(code ?? ""); check the URL, and the client's id, secret"
                    + " and scope"
            )
        }
        guard let text = (document?["access_token"] ?? document?["id_token"])?.stringValue,
            text.isAlphanumeric(or: "-._~+/=")
        else { throw failure("the response has no access_token; check the URL") }
        let stated = document?["expires_in"].flatMap {
            $0.integerValue ?? $0.stringValue.flatMap { Int64($0) }
        }
        let seconds = stated ?? Self.expiry(of: text).map { max(0, $0) - now / 1_000 }
        return (
            BearerToken(text, extensions: extensions),
            min(max(0, seconds ?? Self.defaultSeconds), Self.maxSeconds) * 1_000
        )
    }

    /// The claim `exp`, if the token is a JWT.
    private static func expiry(of token: String) -> Int64? {
        let parts = token.utf8.split(separator: UInt8(ascii: "."))
        guard parts.count >= 2 else { return nil }
        return json(Base64.url.decode(Array(parts[1])))?["exp"]?.integerValue
    }

    private static func json(_ bytes: [UInt8]?) -> JSONValue? {
        bytes.flatMap { try? JSONReader.parse(String(decoding: $0, as: UTF8.self)[...]) }
    }

    private func failure(_ reason: String) -> TokenError {
        TokenError("no token from \(endpoint): \(reason)")
    }
}
