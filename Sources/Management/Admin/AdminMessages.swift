import Platform
import Security

/// An HTTP request, reduced to the parts that the routes use.
package struct AdminRequest: Sendable {
    package var method: String
    /// The path without the query, percent-decoded.
    package var path: String
    /// The segments of the path, split before percent-decoding.
    package var segments: [String] = []
    package var authorization: String?
    /// The client's certificate chain; set only on a port that asks for client certificates.
    package var certificate: (any PresentedChain)?
    /// The `Origin` header: the page for which a browser sends the request.
    package var origin: String?
    /// The name and port that the client used to reach the server.
    package var host: String?
    /// The client's IP address.
    package var clientHost: String
    package var body: [UInt8] = []
    /// Under `/admin`, only the list of acts reads the query, and no route reads the fields below.
    package var query: [Argument] = []
    package var cookies: String?
    /// `Sec-Fetch-Site`: how the page that sends the request relates to this origin.
    package var fetchSite: String?
    /// `X-Chronik-Console`.
    package var consoleKey: String?
    package var accept: String?
    package var contentType: String?
    package var userAgent: String?
    /// `Last-Event-ID`, with which a browser resumes server-sent events.
    package var lastEventID: String?
    /// Whether the client uses TLS, to this server or, by `X-Forwarded-Proto`, to a load balancer.
    package var usesTLS = false
    /// Whether the operator has opened the port to anonymous callers, whatever the listeners demand.
    package var isPortOpen = false

    /// A query argument, percent-decoded.
    package typealias Argument = (name: String, value: String)

    package init(
        method: String,
        path: String,
        authorization: String? = nil,
        origin: String? = nil,
        host: String? = nil,
        clientHost: String = ""
    ) {
        self.method = method
        self.path = path
        self.authorization = authorization
        self.origin = origin
        self.host = host
        self.clientHost = clientHost
    }
}

/// An HTTP response.
package struct AdminResponse: Sendable, Equatable {
    package var status: Int
    package var contentType: String
    package var body: String
    package var headers: [Header] = []

    package struct Header: Sendable, Equatable {
        package var name: String
        package var value: String
    }

    package init(status: Int, contentType: String, body: String) {
        (self.status, self.contentType, self.body) = (status, contentType, body)
    }

    package static func json(_ value: JSONValue, status: Int = 200) -> AdminResponse {
        AdminResponse(status: status, contentType: "application/json", body: value.text + "\n")
    }

    /// An error response: one JSON object with a message that names the remedy, the status, and a
    /// code, which by default is the status's.
    package static func error(
        _ status: Int,
        _ message: String,
        code: AdminErrorCode? = nil
    ) -> AdminResponse {
        let code = code ?? AdminErrorCode(status: status)
        let body = JSONValue.object([
            "error": .string(message), "status": .integer(status), "code": .string(code.rawValue),
        ])
        return .json(body, status: status)
    }

    static func plain(_ text: String, status: Int = 200) -> AdminResponse {
        AdminResponse(status: status, contentType: "text/plain; charset=utf-8", body: text)
    }

    package func adding(_ name: String, _ value: String) -> AdminResponse {
        var copy = self
        copy.headers.append(Header(name: name, value: value))
        return copy
    }
}

/// How a request gets its response: at once, or after asking the node.
package enum AdminOutcome: Sendable {
    case now(AdminResponse)
    /// Runs on an event loop, and returns a closure that renders the response on another thread.
    case asking(@Sendable () async -> @Sendable () -> AdminResponse)
    /// Like `asking`, for a request that waits for the object store or a link's source, and so gets more time.
    case askingStore(@Sendable () async -> @Sendable () -> AdminResponse)
    /// Like `asking`, for a task that renders its response itself, and learns if its client leaves.
    case serving(@Sendable (any HTTPExchange) async -> AdminResponse)
    /// Checks a login on an event loop, and returns a closure that goes on with the request.
    ///
    /// Logins have a limit and a deadline of their own, so that they displace no other request.
    case loggingIn(@Sendable () async -> @Sendable () -> AdminOutcome)

    /// Adds a header to the response.
    func adding(_ name: String, _ value: String) -> AdminOutcome {
        typealias Ask = @Sendable () async -> @Sendable () -> AdminResponse
        func extended(_ ask: @escaping Ask) -> Ask {
            {
                let render = await ask()
                return { render().adding(name, value) }
            }
        }
        switch self {
        case .now(let response): return .now(response.adding(name, value))
        case .asking(let ask): return .asking(extended(ask))
        case .askingStore(let ask): return .askingStore(extended(ask))
        case .serving(let serve): return .serving { await serve($0).adding(name, value) }
        case .loggingIn: preconditionFailure("a second login of one request")
        }
    }
}
