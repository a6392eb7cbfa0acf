/// Keeps the pages of other sites, and of other ports of this host, from using the console.
struct CrossSiteGuard: Sendable {
    static let keyHeader = "X-Chronik-Console"

    /// The headers of every console response; none of them grants anything to another origin.
    static let responseHeaders = [
        (
            "Content-Security-Policy",
            "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
                + "connect-src 'self'; base-uri 'none'; form-action 'none'; "
                + "frame-ancestors 'none'; require-trusted-types-for 'script'"
        ),
        ("Cross-Origin-Resource-Policy", "same-origin"),
        ("Cross-Origin-Opener-Policy", "same-origin"),
        ("Referrer-Policy", "same-origin"),
    ].map { AdminResponse.Header(name: $0, value: $1) }

    let hosts: AllowedHosts
    let usesTLS: Bool

    /// Checks the host even where a login is needed, or a page that rebinds its name could try
    /// passwords.
    func checkHost(_ request: AdminRequest) throws(ConsoleError) {
        guard !hosts.allows(request.host) else { return }
        throw ConsoleError(
            403,
            "the Host '\(request.host?.prefix(256) ?? "")' is not a name of this node; use its IP "
                + "address, or add the name to admin.allowed.hosts"
        )
    }

    /// Checks the origin of API requests only, so that a link from another site may open the page.
    func checkOrigin(_ request: AdminRequest) throws(ConsoleError) {
        // Without TLS here, a proxy in front may still terminate TLS.
        let own = (usesTLS ? ["https"] : ["http", "https"]).map { "\($0)://\(request.host ?? "")" }
        guard ["same-origin", "none"].contains(request.fetchSite ?? "none"),
            request.origin.map({ own.contains($0) }) ?? true
        else {
            throw ConsoleError(
                403,
                "requests of other sites' pages are refused; a proxy must pass the Host header on"
            )
        }
        // Another origin cannot add a header without a preflight, which is never granted.
        guard ["GET", "HEAD"].contains(request.method) || request.consoleKey != nil else {
            throw ConsoleError(403, "a change needs the header \(Self.keyHeader), with any value")
        }
    }
}
