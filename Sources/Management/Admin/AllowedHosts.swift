import Glibc

/// The values of the `Host` header that a server without a token accepts.
///
/// A web page can point its own name at 127.0.0.1 and then read what the browser fetches from it
/// (DNS rebinding). Such a request carries the page's name, never an IP address or `localhost`.
package struct AllowedHosts: Sendable {
    private let names: Set<String>

    /// `names` are allowed besides IP addresses and `localhost`; `*` among them allows every name.
    package init(_ names: [String] = []) { self.names = Set(names.map { Self.name(in: $0) }) }

    /// A request without the header is not a browser's, and is allowed.
    func allows(_ header: String?) -> Bool {
        guard let header else { return true }
        let name = Self.name(in: header)
        return name.isEmpty || name == "localhost" || name.hasSuffix(".localhost")
            || Self.isAddress(name) || names.contains(name) || names.contains("*")
    }

    /// Why the header is not allowed, and the remedy.
    func refusal(of header: String?) -> String? {
        guard !allows(header) else { return nil }
        return "the Host '\(header?.prefix(256) ?? "")' is not a name of this node; use its "
            + "IP address, or add the name to the nodes' setting admin.allowed.hosts "
            + "(CHRONIK_ADMIN_ALLOWED_HOSTS in a container)"
    }

    /// The host's name in lower case, without the port and the dot of the DNS root.
    private static func name(in host: String) -> String {
        var name = host[...]
        if let colon = name.lastIndex(of: ":"), name[colon...].dropFirst().allSatisfy(\.isNumber) {
            name = name[..<colon]
        }
        return (name.last == "." ? name.dropLast() : name).lowercased()
    }

    private static func isAddress(_ name: String) -> Bool {
        var address = in6_addr()
        guard name.hasPrefix("["), name.hasSuffix("]") else {
            return inet_pton(AF_INET, name, &address) == 1
        }
        let withoutZone = name.dropFirst().dropLast().prefix { $0 != "%" }
        return inet_pton(AF_INET6, String(withoutZone), &address) == 1
    }
}
