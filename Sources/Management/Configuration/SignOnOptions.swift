import HTTP
import Platform
import ServerDefaults

/// The settings of single sign-on for the console.
package struct SignOnOptions: Sendable {
    package internal(set) var issuer: String?
    package internal(set) var clientID: String?
    var secretFile: String?
    package internal(set) var redirectURL: String?
    package internal(set) var authorityFile: String?
    private var extraScopes: [String]?

    package var scopes: [String] { ["openid"] + (extraScopes ?? []).filter { $0 != "openid" } }

    static let settings = SettingGroup(
        heading: "Single sign-on",
        settings: [
            Setting(
                "admin.console.oidc.issuer",
                optional: \.signOn.issuer,
                url("https://HOST[:PORT]/PATH") { _ in true },
                "The OpenID Connect provider at which people log in to the console, exactly as it names itself. The user's name and groups are in the claims of the sasl.oauthbearer settings."
            ),
            Setting(
                "admin.console.oidc.client.id",
                optional: \.signOn.clientID,
                OIDCOptions.name("ID", "the id of a client at the provider"),
                "The console's client at that provider; required with the issuer."
            ),
            Setting(
                "admin.console.oidc.client.secret.file",
                optional: \.signOn.secretFile,
                .path("FILE", "a file"),
                "File with that client's secret; a public client has none."
            ),
            Setting(
                "admin.console.oidc.redirect.url",
                optional: \.signOn.redirectURL,
                url("the console's address with a final slash, such as https://HOST:9644/") {
                    $0.hasSuffix("/")
                },
                "The address at which browsers open this node's console, as it is registered at the provider; required with the issuer."
            ),
            Setting(
                "admin.console.oidc.scopes",
                optional: \.signOn.extraScopes,
                ValueType(
                    placeholder: "SCOPE,…",
                    allowed: "scopes with commas between",
                    parse: { $0.listItems.isEmpty ? nil : $0.listItems },
                    text: { $0.joined(separator: ",") },
                    form: .list
                ),
                "Scopes to ask for besides openid, if the provider needs them to put the name or the groups into the ID token."
            ),
            Setting(
                "admin.console.oidc.ca.file",
                optional: \.signOn.authorityFile,
                .path("FILE", "a file"),
                "PEM file of the authorities to trust for that provider; else the system's."
            ),
        ]
    )

    /// Keeps the text, which the provider compares letter for letter.
    private static func url(
        _ allowed: String,
        _ isValid: @escaping @Sendable (String) -> Bool
    ) -> ValueType<String> {
        ValueType(
            placeholder: "URL",
            allowed: allowed,
            parse: { HTTPURL($0) != nil && isValid($0) ? $0 : nil },
            text: { $0 }
        )
    }
}

extension ServerConfiguration {
    var signOnErrors: [String] {
        let given = SignOnOptions.settings.settings.map(\.key).filter(isGiven)
        guard let first = given.first else { return [] }
        var errors = ["issuer", "client.id", "redirect.url"].map { "admin.console.oidc." + $0 }
            .filter { !given.contains($0) }.map { "\(first) needs \($0)" }
        if let url = signOn.issuer.flatMap({ HTTPURL($0) }), !url.isSecure, !url.isLoopback {
            errors.append(
                "admin.console.oidc.issuer uses http, so whoever can change that traffic could log "
                    + "in as any user; use https"
            )
        }
        if !authenticationIsOn {
            errors.append(
                "\(first) is set, but no client has to log in; use a listener with SASL or client "
                    + "certificates, or set authorization.enable=true"
            )
        }
        return errors
    }

    var signOnWarnings: [String] {
        guard let url = signOn.redirectURL.flatMap({ HTTPURL($0) }) else { return [] }
        var warnings: [String] = []
        if !authorization.isEnabled {
            warnings.append(
                "every account of admin.console.oidc.issuer may do everything in the console; set "
                    + "authorization.enable=true to enforce ACLs"
            )
        }
        if !url.isSecure, !url.isLoopback {
            warnings.append(
                "admin.console.oidc.redirect.url uses http, so the console's sessions cross the "
                    + "network in the clear; use https"
            )
        }
        return warnings
    }
}
