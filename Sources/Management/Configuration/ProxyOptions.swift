import HTTP
import Platform
import Security

/// The settings of the HTTP port.
package struct ProxyOptions: Sendable, Equatable {
    package var address = AdminAddress.none
    package var allowedOrigins: [String]?
    package var allowsAnonymous = false
    /// Empty for `none`.
    var loginListeners: [String]?

    static let settings = SettingGroup(
        heading: "Records and jobs over HTTP",
        settings: [
            Setting(
                "http.addr",
                \.proxy.address,
                .adminAddress,
                "Where records and jobs are served over HTTP, usually on port 8082. It shares the admin port's certificate and allowed hosts."
            ),
            Setting(
                "http.allowed.origins",
                optional: \.proxy.allowedOrigins,
                .origins,
                "The web pages that may use the HTTP port, such as https://app.example. With *, every other page may too, but only anonymously or with an OAuth token."
            ),
            Setting(
                "http.allow.anonymous",
                \.proxy.allowsAnonymous,
                .flag,
                "Serve callers of the HTTP port without a login, as User:ANONYMOUS, although a Kafka listener of the cluster demands one."
            ),
            Setting(
                "http.login.listeners",
                optional: \.proxy.loginListeners,
                .loginListeners,
                "The listeners whose OAuth tokens, Kerberos tickets and client certificates log in on the HTTP port; the first that admits a login gives its principal. By default those that are reached from wherever that port is, and those with TLS only if the login would not cross the network in the clear."
            ),
        ]
    )
}

extension ServerConfiguration {
    /// An open listener beside a secured one admits nobody here: a firewall may protect the open one.
    package var proxyPort: ServicePort {
        ServicePort(
            key: "http.addr",
            risk: "read and write records",
            logins: PortLoginOptions(
                configuration: replacingAdminAddress(with: proxy.address),
                port: "the HTTP port",
                key: "http.login.listeners",
                chosen: proxy.loginListeners
            ),
            admitsAnonymous: proxy.allowsAnonymous
                || listeners.allSatisfy(\.admitsAnonymousClients)
                    && hasOpenListener(asExposedAs: proxy.address)
        )
    }

    /// Warns of settings that open the HTTP port wider than the listeners.
    var proxyWarnings: [String] {
        guard case .at(let address) = proxy.address else { return [] }
        var found: [String] = []
        if proxy.allowsAnonymous, !address.isLoopback {
            found.append(
                "http.allow.anonymous lets whoever reaches \(address) read and write records "
                    + "without a login; limit User:ANONYMOUS with ACLs"
            )
        }
        if proxy.allowedOrigins?.contains("*") == true, proxyPort.admitsAnonymous {
            found.append(
                "http.allowed.origins has *, so any web page that a user of this network opens may "
                    + "read and write records on \(address) without a login; name the pages instead"
            )
        }
        return found
    }
}

extension ValueType<[String]> {
    fileprivate static let origins = Self(
        placeholder: "URL,…",
        allowed:
            "origins such as https://app.example or http://localhost:3000, without a path and with commas between, or * for any",
        parse: { text in
            // As a browser sends it: in lower case, and without the scheme's default port.
            let origins = text.listItems.compactMap { item -> String? in
                guard let url = HTTPURL(item) else { return item == "*" ? item : nil }
                guard ["", "/"].contains(url.path), !url.host.contains("*") else { return nil }
                return HTTPURL(isSecure: url.isSecure, host: url.host, port: url.port).description
            }
            return !origins.isEmpty && origins.count == text.listItems.count ? origins : nil
        },
        text: { $0.joined(separator: ",") },
        form: .list
    )
}
