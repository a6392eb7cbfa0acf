import Authentication
import Bytes
import Cryptography
import HTTP
import JSONParsing
import Platform
import Security
import Synchronization

/// The client's side of OpenID Connect's authorization code flow, with PKCE.
///
/// It follows no redirect, so a code and the client's secret reach only the provider's endpoint.
package final class CodeFlow: SignOnProvider {
    /// The console as the provider knows it.
    package struct Client: Sendable {
        let id: String
        /// `nil` for a public client.
        let secret: KeyPassword?
        let redirectURL: String
        let scopes: [String]

        package init(id: String, secret: KeyPassword?, redirectURL: String, scopes: [String]) {
            self.id = id
            self.secret = secret
            self.redirectURL = redirectURL
            self.scopes = scopes
        }
    }

    private enum ClientLogin {
        case basic(String)
        case inBody
    }

    private static let configurationLifetime = Nanoseconds.seconds(60)

    private let client: Client
    private let rules: ClaimRules
    private let issuerURL: HTTPURL
    private let http: any HTTPClient
    private let worker: Worker
    private let clock: any Clock
    private let known = Mutex<(configuration: ProviderConfiguration, until: MonotonicTime)?>(nil)

    package var issuer: String { rules.issuer }
    package var redirectURL: String { client.redirectURL }

    /// Sends nothing yet; `rules` have the client's id as their audience.
    package init(
        _ client: Client,
        rules: ClaimRules,
        at issuerURL: HTTPURL,
        http: any HTTPClient,
        on platform: any HostPlatform
    ) {
        self.client = client
        self.rules = rules
        self.issuerURL = issuerURL
        self.http = http
        worker = platform.makeWorker(name: "oidc-console")
        clock = platform.clock
    }

    package func loginURL(for secrets: SignOnSecrets) async throws(SignOnError) -> String {
        var url = try await configuration().authorization
        let challenge = HashFunction.sha256.hash(ByteSlice(secrets.verifier))
        let query = HTTPURL.encode([
            "response_type": "code", "client_id": client.id, "redirect_uri": client.redirectURL,
            "scope": client.scopes.joined(separator: " "), "state": secrets.state,
            "nonce": secrets.nonce, "code_challenge": Base64.url.encode(challenge),
            "code_challenge_method": "S256",
        ])
        url.query += (url.query.isEmpty ? "" : "&") + query
        return url.text
    }

    /// The keys are fetched for each login, which only a code that the provider accepts can cause.
    package func redeem(_ code: String, with secrets: SignOnSecrets) async -> TokenVerdict {
        do throws(SignOnError) {
            let provider = try await configuration()
            var (status, body): (Int, JSONValue?) = (0, nil)
            for login in logins(at: provider) {
                let response = try await send(
                    tokenRequest(code, secrets, login, to: provider.token)
                )
                (status, body) = (
                    response.status, response.body.flatMap { JSONReader.joseObject($0.array) }
                )
                let error = body?["error"]?.stringValue
                guard status == 401 || error == "invalid_client" || error == "unauthorized_client"
                else { break }
            }
            guard status == 200, let token = body?["id_token"]?.stringValue else {
                return Self.refusal(status: status, error: body?["error"]?.stringValue)
            }
            let keys = try await fetch(provider.keys)
            return await worker.run { self.check(Array(token.utf8), keys, nonce: secrets.nonce) }
        } catch {
            return .unavailable(reason: error.description)
        }
    }

    /// The ways to present the client's secret, each for a provider that refuses the one before.
    ///
    /// OAuth percent-encodes the Basic credentials, which some providers do not decode. Nor does a
    /// provider's configuration say which method this client is registered for.
    private func logins(at provider: ProviderConfiguration) -> [ClientLogin] {
        guard let secret = client.secret?.text, !provider.postsSecret else { return [.inBody] }
        let (plain, encoded) = (
            "\(client.id):\(secret)", "\(client.id.percentEncoded()):\(secret.percentEncoded())"
        )
        return [.basic(encoded)] + (plain == encoded ? [] : [.basic(plain)]) + [.inBody]
    }

    private func tokenRequest(
        _ code: String,
        _ secrets: SignOnSecrets,
        _ login: ClientLogin,
        to url: HTTPURL
    ) -> HTTPRequest {
        var request = HTTPRequest(.post, url)
        var form = [
            "grant_type": "authorization_code", "code": code, "redirect_uri": client.redirectURL,
            "code_verifier": secrets.verifier,
        ]
        switch login {
        case .basic(let pair):
            request.headers["authorization"] = "Basic " + Base64.standard.encode(Array(pair.utf8))
        case .inBody: (form["client_id"], form["client_secret"]) = (client.id, client.secret?.text)
        }
        request.headers["content-type"] = "application/x-www-form-urlencoded"
        request.body = ByteSlice(HTTPURL.encode(form))
        return request
    }

    private static func refusal(status: Int, error: String?) -> TokenVerdict {
        switch status {
        case 200:
            .invalid(reason: "the provider sent no ID token; allow the client the scope openid")
        case 300..<400: .invalid(reason: "the provider redirects the code, which is not followed")
        case 400..<500:
            .invalid(
                reason:
                    "the provider refuses the code (\(error?.prefix(64) ?? "status \(status)"));"
                    + " it is used or old, or the client's id or secret is wrong"
            )
        default: .unavailable(reason: "the provider responds with the status \(status)")
        }
    }

    private func check(_ token: [UInt8], _ keySet: [UInt8], nonce: String) -> TokenVerdict {
        let keys: KeySet
        do { keys = try KeySet(keySet) } catch {
            return .unavailable(reason: "the provider's jwks_uri is unusable: \(error)")
        }
        do throws(TokenError) {
            let claims = try keys.claims(of: SignedToken(token))
            let result = try rules.check(claims, now: clock.wallMilliseconds)
            // A token that was issued to another client may also name this one as an audience.
            let hasOtherAudiences = claims["aud"]?.arrayValue?.count ?? 1 > 1
            guard claims["azp"]?.equals(client.id) ?? !hasOtherAudiences else { throw .audience }
            guard claims["nonce"]?.equals(nonce) == true else {
                return .invalid(reason: "the ID token's nonce is not that of this login")
            }
            return .valid(result)
        } catch .issuer {
            return .invalid(reason: "the ID token's issuer is not admin.console.oidc.issuer")
        } catch .audience {
            return .invalid(reason: "the ID token's audience is not admin.console.oidc.client.id")
        } catch {
            return .invalid(reason: error.description)
        }
    }

    private func configuration() async throws(SignOnError) -> ProviderConfiguration {
        let now = clock.monotonic
        if let known = known.withLock({ $0 }), now < known.until { return known.configuration }
        let bytes = try await fetch(issuerURL.appending(".well-known/openid-configuration"))
        let configuration = try ProviderConfiguration(bytes, of: issuer)
        known.withLock { $0 = (configuration, now + Self.configurationLifetime) }
        return configuration
    }

    private func fetch(_ url: HTTPURL) async throws(SignOnError) -> [UInt8] {
        do {
            return try await KeySetEndpoint(url, http: http).read()
        } catch {
            throw SignOnError("\(url) cannot be read: \(error)")
        }
    }

    private func send(_ request: HTTPRequest) async throws(SignOnError) -> HTTPResponse {
        var request = request
        request.headers["accept"] = "application/json"
        request.maxResponseBytes = KeySet.maxBytes
        do { return try await http.send(request) } catch { throw SignOnError(error.detail) }
    }
}
