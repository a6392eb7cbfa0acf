import HTTP
import Platform
import S3
import Security

/// How the tokens of OAUTHBEARER are validated, on every listener of a node.
package struct OIDCOptions: Equatable, Sendable {
    /// Where the provider's JWK Set is.
    package enum KeySetURL: Sendable, Equatable {
        case endpoint(HTTPURL)
        case file(String)
    }

    package internal(set) var keySet: KeySetURL?
    package internal(set) var authorityFile: String?
    package internal(set) var tokenFile: String?
    package internal(set) var refreshMilliseconds: Milliseconds = 3_600_000
    package internal(set) var issuer: String?
    package internal(set) var audiences: [String]?
    package internal(set) var audienceClaim = "aud"
    package internal(set) var subjectClaim = "sub"
    package internal(set) var groupsClaim: String?
    package internal(set) var skewMilliseconds: Milliseconds = 30_000

    private static let urlKey = "sasl.oauthbearer.jwks.endpoint.url"
    private static let authorityKey = "sasl.oauthbearer.jwks.ca.file"
    private static let tokenKey = "sasl.oauthbearer.jwks.token.file"

    static let settings = SettingGroup(
        heading: "OpenID Connect",
        settings: [
            Setting(
                urlKey,
                optional: \.oidc.keySet,
                keySetURL,
                "Where the provider publishes its keys: the jwks_uri of its configuration, or a file."
            ),
            Setting(
                authorityKey,
                optional: \.oidc.authorityFile,
                .path("FILE", "a file"),
                "PEM file of the authorities to trust for that URL; else the system's."
            ),
            Setting(
                tokenKey,
                optional: \.oidc.tokenFile,
                .path("FILE", "a file"),
                "File with a bearer token to send to that URL, as Kubernetes demands; read before each fetch."
            ),
            Setting(
                "sasl.oauthbearer.jwks.endpoint.refresh.ms",
                \.oidc.refreshMilliseconds,
                .duration(.milliseconds, 1_000...Int(Int32.max)),
                "Time between fetches of the keys; a key that the provider withdraws counts until the next."
            ),
            Setting(
                "sasl.oauthbearer.expected.issuer",
                optional: \.oidc.issuer,
                name(
                    "ISSUER",
                    "the iss of the provider's tokens, such as https://login.example.com"
                ),
                "The issuer that a token must name, exactly; required with the URL."
            ),
            Setting(
                "sasl.oauthbearer.expected.audience",
                optional: \.oidc.audiences,
                audienceNames,
                "Audiences of which a token must name one; required with the URL."
            ),
            Setting(
                "sasl.oauthbearer.aud.claim.name",
                \.oidc.audienceClaim,
                name("NAME", "the name of a claim"),
                "The claim that holds the audience; client_id for Amazon Cognito's access tokens."
            ),
            Setting(
                "sasl.oauthbearer.sub.claim.name",
                \.oidc.subjectClaim,
                name("NAME", "the name of a claim"),
                "The claim that holds the user's name."
            ),
            Setting(
                "sasl.oauthbearer.groups.claim.name",
                optional: \.oidc.groupsClaim,
                name("NAME", "the name of a claim, or a path such as realm_access.roles"),
                "The claim that lists the user's groups, which ACLs and super.users name as Group:NAME. Give every node the same."
            ),
            Setting(
                "sasl.oauthbearer.clock.skew.seconds",
                \.oidc.skewMilliseconds,
                .duration(.seconds, 0...86_400),
                "By how much the provider's clock may differ when a token's exp and nbf are checked."
            ),
        ].map { $0.perListener() }
    )

    private static let keySetURL = ValueType<KeySetURL>(
        placeholder: "URL",
        allowed: "https://HOST[:PORT]/PATH, the same with http, or file:///PATH",
        parse: { text in
            guard text.hasPrefix("file:") else {
                return HTTPURL(text, allowsQuery: true).map { .endpoint($0) }
            }
            // Java also writes file:/PATH.
            let path = text.dropFirst(text.hasPrefix("file://") ? "file://".count : "file:".count)
            return path.hasPrefix("/") ? path.percentDecoded().map { .file($0) } : nil
        },
        text: text(of:)
    )

    /// Hides the query, which may hold a token, behind a text that is refused if it is read again.
    private static func text(of url: KeySetURL) -> String {
        switch url {
        case .endpoint(let url): "\(url)" + (url.query.isEmpty ? "" : "?" + Secret.placeholder)
        case .file(let path): "file://" + path.percentEncoded(keepingSlashes: true)
        }
    }

    private static func isName(_ text: String) -> Bool {
        text.contains { $0.isLetter || $0.isNumber }
    }

    static func name(_ placeholder: String, _ allowed: String) -> ValueType<String> {
        ValueType(
            placeholder: placeholder,
            allowed: allowed,
            parse: { isName($0) ? $0 : nil },
            text: { $0 }
        )
    }

    private static let audienceNames = ValueType<[String]>(
        placeholder: "NAME,…",
        allowed: "audiences with commas between",
        parse: { text in
            let names = text.listItems
            return !names.isEmpty && names.allSatisfy(isName) ? names : nil
        },
        text: { $0.joined(separator: ",") },
        form: .list
    )

    /// Requires an issuer and an audience, or the provider's tokens for any other service would be
    /// accepted.
    fileprivate var errors: [String] {
        guard keySet != nil else { return [] }
        let missing = [("issuer", issuer == nil), ("audience", audiences == nil)].filter(\.1)
        return missing.map {
            "\(Self.urlKey) needs sasl.oauthbearer.expected.\($0.0); without it, tokens that are "
                + "meant for other services would be accepted"
        }
    }

    fileprivate var warnings: [String] {
        guard case .endpoint(let url) = keySet, !url.isSecure, !url.isLoopback else { return [] }
        return [
            "\(Self.urlKey) uses http, so whoever can change that traffic can log in as any user; "
                + "use https"
        ]
    }

    /// The files that a start would read, by their settings.
    fileprivate var files: [(String, String?)] {
        if case .file(let path) = keySet { return [(Self.urlKey, path)] }
        return [(Self.authorityKey, authorityFile), (Self.tokenKey, tokenFile)]
    }
}

extension ServerConfiguration {
    /// `nil` unless a listener offers OAUTHBEARER.
    package var oidcInUse: OIDCOptions? { oidcOfListeners.first }

    /// The settings by which the node reads claims, for tokens and for single sign-on alike.
    package var oidcClaims: OIDCOptions { oidcInUse ?? oidc }

    /// Whether any login here has groups.
    package var readsGroups: Bool {
        oidcClaims.groupsClaim != nil && (oidcInUse != nil || signOn.issuer != nil)
    }

    private var oidcOfListeners: [OIDCOptions] {
        listeners.filter {
            $0.securityProtocol.usesSASL && $0.sasl.mechanisms.contains(.oauthBearer)
        }.map { forListener($0.name).oidc }
    }

    var oidcErrors: [String] {
        let all = oidcOfListeners
        guard all.allSatisfy({ $0 == all.first }) else {
            return [
                "the listeners with OAUTHBEARER differ in their sasl.oauthbearer settings; a node "
                    + "has one provider, so give them the same"
            ]
        }
        return all.first?.errors ?? []
    }

    var oidcFiles: [(String, String?)] { oidcInUse?.files ?? [] }

    var oidcWarnings: [String] {
        if let used = oidcInUse { return used.warnings }
        guard
            oidc.keySet != nil
                || listenerOverrides.contains(where: { $0.base.key.hasPrefix("sasl.oauthbearer.") })
        else { return [] }
        return [
            "the sasl.oauthbearer settings have no effect; add OAUTHBEARER to "
                + "sasl.enabled.mechanisms of a SASL listener"
        ]
    }
}
