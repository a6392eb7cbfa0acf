import Bytes

/// Sends a request once, and follows no redirect.
protocol HTTPClient: Sendable {
    func send(_ request: HTTPRequest) async throws(HTTPError) -> HTTPResponse
}

struct HTTPRequest: Sendable {
    enum Method: String, Sendable {
        case get = "GET"
        case put = "PUT"
        case post = "POST"
    }

    /// Every response may be this large, so that an error document fits.
    static let smallResponseBytes = 64 << 10

    let method: Method
    var url: HTTPURL
    /// By name in lower case.
    var headers: [String: String] = [:]
    var body = ByteSlice()
    /// Of a successful response.
    var maxResponseBytes = HTTPRequest.smallResponseBytes
    /// Whether the proxy of `https_proxy` or `http_proxy` may carry it; for loopback it never does.
    var allowsProxy = true

    init(_ method: Method, _ url: HTTPURL) {
        self.method = method
        self.url = url
    }
}

struct HTTPResponse: Sendable {
    var status: Int
    /// By name in lower case.
    var headers: [String: String] = [:]
    /// `nil` if it exceeds the request's limit.
    var body: ByteSlice?

    var isSuccess: Bool { (200..<300).contains(status) }
}

/// Why there is no complete response.
struct HTTPError: Error {
    /// Whether another attempt may succeed without an operator.
    let isTransient: Bool
    let detail: String
}
