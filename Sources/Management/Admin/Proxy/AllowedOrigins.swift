/// The web pages that may use the HTTP port, and the headers that report this to their browser.
package struct AllowedOrigins: Sendable {
    enum Sender: Equatable {
        /// No page, or one that reads from its own origin.
        case program
        case namedPage(origin: String)
        /// Admitted only by `*`, so it must not act with what a browser sends by itself.
        case anyPage
        case refusedPage
    }

    static let preflight = AdminResponse(status: 204, contentType: "", body: "")
        .adding("Access-Control-Allow-Methods", "GET, POST, DELETE")
        .adding(
            "Access-Control-Allow-Headers",
            "Accept, Authorization, Cache-Control, Content-Type, Last-Event-ID"
        )
        .adding("Access-Control-Max-Age", "600")

    private let origins: Set<String>

    /// `origins` are written as browsers send them, or are `*`.
    package init(_ origins: [String] = []) { self.origins = Set(origins) }

    func sender(of request: AdminRequest) -> Sender {
        guard let origin = request.origin else {
            // Images, scripts and links of other sites carry no Origin.
            let isOwn = ["none", "same-origin"].contains(request.fetchSite ?? "none")
            return isOwn ? .program : .refusedPage
        }
        if origin != "*", origins.contains(origin) { return .namedPage(origin: origin) }
        return origins.contains("*") ? .anyPage : .refusedPage
    }

    func addingHeaders(to response: AdminResponse, for request: AdminRequest) -> AdminResponse {
        let allowed: AdminResponse
        switch sender(of: request) {
        case .program, .refusedPage: return response
        case .anyPage: allowed = response.adding("Access-Control-Allow-Origin", "*")
        case .namedPage(let origin):
            allowed = response.adding("Access-Control-Allow-Origin", origin)
                .adding("Access-Control-Allow-Credentials", "true")
        }
        return allowed.adding("Access-Control-Expose-Headers", "Retry-After")
            .adding("Vary", "Origin")
    }
}
