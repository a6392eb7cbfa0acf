import Glibc

/// An `http` or `https` URL without user, password or fragment.
package struct HTTPURL: Sendable, Equatable, CustomStringConvertible {
    package static let expected =
        "http://HOST[:PORT] or https://HOST[:PORT], without a user or query"

    package let isSecure: Bool
    /// In lower case; an IPv6 address has its brackets.
    package var host: String
    /// `nil` for the scheme's default, which a Host header leaves out.
    package let port: UInt16?
    /// Percent-encoded; empty, or beginning with a slash.
    package var path = ""
    /// Percent-encoded, without the question mark.
    package var query = ""

    package init(isSecure: Bool, host: String, port: UInt16? = nil) {
        self.isSecure = isSecure
        self.host = host
        self.port = port == (isSecure ? 443 : 80) ? nil : port
    }

    package init?(_ text: String, allowsQuery: Bool = false) {
        guard let scheme = ["http://", "https://"].first(where: text.lowercased().hasPrefix)
        else { return nil }
        let rest = text.dropFirst(scheme.count)
        let authority = rest.prefix { $0 != "/" && $0 != "?" }
        let host =
            authority.first == "["
            ? authority.prefix(authority.prefix { $0 != "]" }.count + 1)
            : authority.prefix { $0 != ":" }
        let portText = authority.dropFirst(host.count)
        let port = portText.first == ":" ? UInt16(portText.dropFirst()) : nil
        let path = rest.dropFirst(authority.count).prefix { $0 != "?" }
        let query = rest.dropFirst(authority.count + path.count)
        guard host.isAlphanumeric(or: ".-_") || Self.isIPv6(host),
            portText.isEmpty || port ?? 0 > 0,
            path.isEmpty || path.isAlphanumeric(or: allowsQuery ? "/-._~%@:+=," : "/-._~%"),
            query.isEmpty || allowsQuery && query.isAlphanumeric(or: "?/-._~%&=+:,@")
        else { return nil }
        self.init(isSecure: scheme == "https://", host: host.lowercased(), port: port)
        self.path = String(path)
        self.query = String(query.dropFirst())
    }

    /// Without the query, which may hold a token.
    package var description: String { "\(isSecure ? "https" : "http")://\(authority)\(path)" }

    package var text: String { description + (query.isEmpty ? "" : "?" + query) }
    package var authority: String { host + (port.map { ":\($0)" } ?? "") }
    package var requestPath: String { path.isEmpty ? "/" : path }

    package var isLoopback: Bool {
        host == "localhost" || host == "[::1]" || host.hasPrefix("127.") && hasAddress
    }

    /// Whether the host is an IP address.
    package var hasAddress: Bool {
        var address = in_addr()
        return host.hasPrefix("[") || inet_pton(AF_INET, host, &address) == 1
    }

    /// Returns the URL with a slash and the percent-encoded `relativePath` appended.
    package func appending(_ relativePath: String) -> HTTPURL {
        var url = self
        if !path.hasSuffix("/") { url.path += "/" }
        url.path += relativePath.percentEncoded(keepingSlashes: true)
        return url
    }

    /// Parameters in the canonical form of SigV4, which also serves as a form's body.
    package static func encode(_ parameters: [String: String]) -> String {
        parameters.map { ($0.percentEncoded(), $1.percentEncoded()) }.sorted(by: <)
            .map { "\($0)=\($1)" }.joined(separator: "&")
    }

    private static func isIPv6(_ host: Substring) -> Bool {
        var address = in6_addr()
        return host.first == "[" && host.last == "]" && host.isAlphanumeric(or: "[]:.")
            && inet_pton(AF_INET6, String(host.dropFirst().dropLast()), &address) == 1
    }
}
