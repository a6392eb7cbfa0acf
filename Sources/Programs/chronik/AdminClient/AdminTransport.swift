import Bytes
import HTTP
import JSONParsing
import Platform

/// Sends one request to a given admin port.
struct AdminTransport {
    /// Enough for the list of 100,000 partitions with the longest names.
    private static let maxResponseBytes = 64 << 20

    private let http: any HTTPClient

    init(timeoutMilliseconds: Milliseconds, _ options: ConnectionOptions) throws {
        http = try options.httpClient(name: "admin", timeoutMilliseconds: timeoutMilliseconds)
    }

    func send(
        _ method: HTTPRequest.Method,
        _ path: String,
        body: JSONValue? = nil,
        query: [String: String] = [:],
        to endpoint: PortConnection
    ) async throws -> AdminDocument {
        let response = try await response(method, path, body, query, endpoint)
        let json = response.body.flatMap {
            try? JSONReader.parse(String(decoding: $0.array, as: UTF8.self)[...])
        }
        if let json, response.status == 200 { return AdminDocument(json) }
        let refusal = AdminClient.Refusal(
            status: response.status,
            body: json,
            loginRemedy: endpoint.loginRemedy
        )
        guard let refusal else {
            throw CommandError(
                "\(endpoint.url.appending(path)) does not respond as an admin port does (status \(response.status))",
                remedy: "give a node's admin.addr with --admin"
            )
        }
        throw refusal
    }

    /// The body of a route that does not respond with JSON.
    func text(at path: String, of endpoint: PortConnection) async throws -> [UInt8] {
        let response = try await response(.get, path, nil, [:], endpoint)
        guard response.status == 200, let body = response.body else {
            throw AdminClient.Refusal(status: response.status, message: "status \(response.status)")
        }
        return body.array
    }

    private func response(
        _ method: HTTPRequest.Method,
        _ path: String,
        _ body: JSONValue?,
        _ query: [String: String],
        _ endpoint: PortConnection
    ) async throws -> HTTPResponse {
        var url = endpoint.url.appending(path)
        url.query = HTTPURL.encode(query)
        var request = HTTPRequest(method, url)
        if let body {
            request.headers["content-type"] = "application/json"
            request.body = ByteSlice(body.text)
        }
        request.maxResponseBytes = Self.maxResponseBytes
        do {
            return try await endpoint.send(request, with: http)
        } catch {
            throw CommandError(
                "no response from the admin port at \(error.detail)",
                remedy:
                    "run this on a node, or give a node's admin.addr with --admin, as in https://HOST:9644",
                exitCode: .unavailable
            )
        }
    }
}
