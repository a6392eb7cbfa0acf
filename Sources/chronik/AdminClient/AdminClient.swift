import Bytes
import Configuration
import HTTP
import Platform

/// Requests to one node's admin port.
struct AdminClient {
    /// A response whose status is not 200.
    struct Refusal: CommandErrorConvertible {
        let status: Int
        let message: String

        /// Whether the same request may succeed once the cluster has settled.
        var isTransient: Bool { status == 503 || status == 504 }

        var commandError: CommandError {
            switch status {
            case 401:
                CommandError(
                    "the admin port refuses the request: \(message)",
                    remedy: "give --admin-token-file, or --sasl-user and its password",
                    exitCode: .denied
                )
            case 403: CommandError(message, exitCode: .denied)
            case 503: CommandError(message, remedy: "see `chronik cluster health`, and try again")
            default: CommandError(message)
            }
        }
    }

    /// Longer than a node waits for a recovery point.
    private static let timeoutMilliseconds = 70_000
    /// Enough for the list of 100,000 partitions with the longest names.
    private static let maxResponseBytes = 64 << 20

    private let endpoint: AdminEndpoint
    private let http: any HTTPClient

    init(_ context: CommandContext) throws {
        let options = try ConnectionOptions(context)
        endpoint = try AdminEndpoint(options)
        let settings = CurlClient.Options(
            name: "admin",
            timeoutMilliseconds: Self.timeoutMilliseconds,
            authorityFile: options[.tlsCA],
            authoritySetting: ConnectionKey.tlsCA.option
        )
        do {
            http = try CurlClient(settings, on: context.platform)
        } catch {
            throw CommandError(error.detail)
        }
    }

    func get(_ path: String) async throws -> AdminDocument { try await json(.get, path) }

    @discardableResult
    func post(_ path: String) async throws -> AdminDocument { try await json(.post, path) }

    private func json(_ method: HTTPRequest.Method, _ path: String) async throws -> AdminDocument {
        var request = HTTPRequest(method, endpoint.url.appending(path))
        request.headers["authorization"] = endpoint.authorization
        request.maxResponseBytes = Self.maxResponseBytes
        // A proxy could read the credentials of a plain request.
        request.allowsProxy = endpoint.url.isSecure
        let response: HTTPResponse
        do {
            response = try await http.send(request)
        } catch {
            throw CommandError(
                "no response from the admin port at \(error.detail)",
                remedy:
                    "run this on a node, or give a node's admin.addr with --admin, as in https://HOST:9644",
                exitCode: .unavailable
            )
        }
        let json = response.body.flatMap {
            try? JSONReader.parse(String(decoding: $0.array, as: UTF8.self)[...])
        }
        if let json, response.status == 200 { return AdminDocument(json) }
        guard let message = json?["error"]?.stringValue else {
            throw CommandError(
                "\(request.url) does not respond as an admin port does (status \(response.status))",
                remedy: "give a node's admin.addr with --admin"
            )
        }
        throw Refusal(status: response.status, message: message)
    }
}

/// An object from the admin port; a member that is missing or of another type is an error.
struct AdminDocument {
    let json: JSONValue

    init(_ json: JSONValue) { self.json = json }

    func text(_ name: String) throws -> String { try required(json[name]?.stringValue, name) }
    func flag(_ name: String) throws -> Bool { try required(json[name]?.boolValue, name) }
    func integer(_ name: String) throws -> Int64 { try required(json[name]?.integerValue, name) }
    func id(_ name: String) throws -> Int32 { try required(Self.id(json[name]), name) }

    func ids(_ name: String) throws -> [Int32] {
        try list(name).map { try required(Self.id($0.json), name) }
    }

    func list(_ name: String) throws -> [AdminDocument] {
        try required(json[name]?.arrayValue, name).map(AdminDocument.init)
    }

    private static func id(_ json: JSONValue?) -> Int32? {
        json?.integerValue.flatMap { Int32(exactly: $0) }
    }

    private func required<Value>(_ value: Value?, _ name: String) throws -> Value {
        guard let value else {
            throw CommandError(
                "the admin port's response has no valid '\(name)'",
                remedy: "check that --admin names a node of Chronik"
            )
        }
        return value
    }
}
