import Bytes

/// Sends a request once, and follows no redirect.
package protocol HTTPClient: Sendable {
    func send(_ request: HTTPRequest) async throws(HTTPError) -> HTTPResponse
}

package struct HTTPRequest: Sendable {
    package enum Method: String, Sendable {
        case get = "GET"
        case put = "PUT"
        case post = "POST"
        case delete = "DELETE"
    }

    /// Every response may be this large, so that an error document fits.
    package static let smallResponseBytes = 64 << 10

    package let method: Method
    package var url: HTTPURL
    /// Keyed by the name in lower case.
    package var headers: [String: String] = [:]
    package var body = ByteSlice()
    /// The size limit for the body of a successful response.
    package var maxResponseBytes = HTTPRequest.smallResponseBytes
    /// Whether the request may use `https_proxy` or `http_proxy`; a loopback request never does.
    package var allowsProxy = true
    /// A PEM file with the certificate and the key for a server that asks for one.
    package var identityFile: String?
    /// A PEM file with the authorities to trust in place of the client's.
    package var authorityFile: String?
    /// Where to connect in place of the URL's host, which the server's certificate must still name.
    package var connectHost: String?

    package init(_ method: Method, _ url: HTTPURL) {
        self.method = method
        self.url = url
    }
}

package struct HTTPResponse: Sendable {
    package var status: Int
    /// Keyed by the name in lower case.
    package var headers: [String: String] = [:]
    /// `nil` if it exceeds the request's limit.
    package var body: ByteSlice?

    package init(status: Int, headers: [String: String] = [:], body: ByteSlice? = nil) {
        self.status = status
        self.headers = headers
        self.body = body
    }

    package var isSuccess: Bool { (200..<300).contains(status) }
}

/// Why there is no complete response.
package struct HTTPError: Error {
    /// Whether another attempt may succeed without an operator.
    package let isTransient: Bool
    package let detail: String
    /// The server's certificate failed verification, so nothing was sent.
    package let isUntrusted: Bool

    package init(isTransient: Bool, detail: String, isUntrusted: Bool = false) {
        self.isUntrusted = isUntrusted
        self.isTransient = isTransient
        self.detail = detail
    }
}
