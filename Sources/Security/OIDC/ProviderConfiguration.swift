import Authentication
import HTTP
import JSONParsing
import Platform

/// What the code flow needs of a provider's `/.well-known/openid-configuration`.
struct ProviderConfiguration: Sendable {
    let authorization: HTTPURL
    let token: HTTPURL
    let keys: HTTPURL
    /// Whether the client's secret goes into the body, and not into the Authorization header.
    let postsSecret: Bool

    init(_ bytes: [UInt8], of issuer: String) throws(SignOnError) {
        guard let document = JSONReader.joseObject(bytes) else {
            throw SignOnError("the provider's configuration is not a JSON object")
        }
        guard document["issuer"]?.equals(issuer) == true else {
            let named = (document["issuer"]?.stringValue ?? "").prefix(256)
            throw SignOnError(
                "the provider calls itself '\(named)'; admin.console.oidc.issuer must be exactly that"
            )
        }
        let needsTLS = HTTPURL(issuer)?.isSecure != false
        func endpoint(_ name: String) throws(SignOnError) -> HTTPURL {
            guard let url = document[name]?.stringValue.flatMap({ HTTPURL($0, allowsQuery: true) }),
                url.isSecure || !needsTLS
            else {
                throw SignOnError(
                    "the provider's configuration has no \(needsTLS ? "https" : "http") URL as \(name)"
                )
            }
            return url
        }
        authorization = try endpoint("authorization_endpoint")
        token = try endpoint("token_endpoint")
        keys = try endpoint("jwks_uri")
        let methods = document["token_endpoint_auth_methods_supported"]?.arrayValue ?? []
        postsSecret =
            methods.contains { $0.equals("client_secret_post") }
            && !methods.contains { $0.equals("client_secret_basic") }
    }
}
