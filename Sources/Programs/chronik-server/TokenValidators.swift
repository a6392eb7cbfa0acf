import Configuration
import HTTP
import OIDC
import Platform

/// Makes what checks the tokens of the providers that a configuration names.
enum TokenValidators {
    /// `nil` unless a listener offers OAUTHBEARER; a provider that is down does not stop the start.
    static func make(
        _ configuration: ServerConfiguration,
        on platform: any HostPlatform
    ) throws(ConfigurationError) -> OIDCValidator? {
        guard let options = configuration.oidcInUse, let keySet = options.keySet,
            let issuer = options.issuer, let audiences = options.audiences
        else { return nil }
        let source: any KeySetSource
        switch keySet {
        case .file(let path): source = KeySetFile(path: path, on: platform)
        case .endpoint(let url):
            do {
                source = try KeySetEndpoint(
                    url,
                    authorityFile: options.authorityFile,
                    tokenFile: options.tokenFile,
                    on: platform
                )
            } catch {
                throw ConfigurationError("sasl.oauthbearer.jwks.endpoint.url: \(error.detail)")
            }
        }
        let rules = ClaimRules(
            issuer: issuer,
            audiences: audiences,
            audienceClaim: options.audienceClaim,
            subjectClaim: options.subjectClaim,
            groupsClaim: options.groupsClaim,
            skewMilliseconds: options.skewMilliseconds
        )
        return OIDCValidator(
            rules,
            keys: source,
            refreshMilliseconds: options.refreshMilliseconds,
            on: platform
        )
    }

    /// `nil` without single sign-on; a provider that is down does not stop the start.
    static func makeSignOn(
        _ configuration: ServerConfiguration,
        on platform: any HostPlatform
    ) throws(ConfigurationError) -> CodeFlow? {
        let (options, claims) = (configuration.signOn, configuration.oidcClaims)
        guard let issuer = options.issuer, let url = HTTPURL(issuer), let id = options.clientID,
            let redirectURL = options.redirectURL
        else { return nil }
        let secret = try configuration.readSignOnSecret()
        let rules = ClaimRules(
            issuer: issuer,
            audiences: [id],
            subjectClaim: claims.subjectClaim,
            groupsClaim: claims.groupsClaim,
            skewMilliseconds: claims.skewMilliseconds
        )
        let transfers = CurlClient.Options(
            name: "sign-on",
            timeoutMilliseconds: 4_000,
            authorityFile: options.authorityFile,
            authoritySetting: "admin.console.oidc.ca.file"
        )
        do {
            return CodeFlow(
                .init(id: id, secret: secret, redirectURL: redirectURL, scopes: options.scopes),
                rules: rules,
                at: url,
                http: try CurlClient(transfers, on: platform),
                on: platform
            )
        } catch {
            throw ConfigurationError("admin.console.oidc.issuer: \(error.detail)")
        }
    }
}
