import Bytes
import Configuration
import HTTP
import JSONParsing
import KafkaClient
import Platform

/// Requests to a schema registry, in Confluent's HTTP API.
final class RegistryClient {
    /// An error response in the API's format.
    struct Refusal: CommandErrorConvertible {
        let status: Int
        let code: Int64
        let message: String
        /// Replaces the remedy of a 401.
        var loginRemedy: String?

        /// A timeout, a failure to forward, or no leader.
        var isTransient: Bool { (502...504).contains(status) || (50002...50004).contains(code) }

        var commandError: CommandError {
            let exitCode: CommandError.ExitCode = [401, 403].contains(status) ? .denied : .failure
            return CommandError("the registry: \(message)", remedy: remedy, exitCode: exitCode)
        }

        private var remedy: String? {
            switch (status, code) {
            case (401, _):
                loginRemedy
                    ?? "add --registry-user and its password, or --registry-token-file; the brokers' "
                    + "login goes only to a registry that they name"
            case (403, _): "log in as a user whose ACLs allow it; see `chronik acl list`"
            case (_, 40401): "see `chronik schema subjects --deleted`"
            case (_, 40402): "see `chronik schema versions --deleted`"
            case (_, 42205): "see `chronik schema mode`"
            case (_, 42206): "first delete the schemas that refer to it"
            case (409, _): "change the schema, or the subject's `chronik schema level`"
            default: nil
            }
        }
    }

    private static let timeoutMilliseconds: Milliseconds = 30_000
    private static let maxResponseBytes = 64 << 20
    private static let mediaType = "application/vnd.schemaregistry.v1+json"

    /// The first endpoint gets the requests, until it does not respond.
    private var endpoints: [PortConnection]
    private var hasResponded = false
    private let retryTimeout: Nanoseconds
    private let http: any HTTPClient
    private let loop: EventLoop

    init(_ context: CommandContext) async throws {
        let options = try ConnectionOptions(context)
        endpoints = try await RegistryLocator(options: options, context: context).endpoints()
        retryTimeout = try options.retryTimeout()
        loop = context.loop
        http = try options.httpClient(
            name: "registry",
            timeoutMilliseconds: Self.timeoutMilliseconds
        )
    }

    /// Retries while the registry has no leader; a deletion, which may have taken effect, is sent once.
    ///
    /// `onlyReads` marks a POST that changes nothing, for which the admin token is enough.
    @discardableResult
    func send(
        _ method: HTTPRequest.Method,
        _ path: [String],
        query: [String: String] = [:],
        body: JSONValue? = nil,
        onlyReads: Bool = false
    ) async throws -> JSONValue {
        var (window, untried) = (RetryWindow(), endpoints.count)
        while true {
            do {
                return try await sendOnce(method, path, query, body, onlyReads || method == .get)
            } catch {
                let isUnresponsive = CommandError(error).exitCode == .unavailable
                guard method != .delete, isUnresponsive || (error as? Refusal)?.isTransient == true
                else { throw error }
                endpoints.append(endpoints.removeFirst())
                untried -= 1
                if untried > 0 { continue }
                guard hasResponded,
                    window.allowsRetry(at: loop.clock.monotonic, timeout: retryTimeout)
                else { throw error }
                await loop.sleep(for: RetryWindow.backoff)
            }
        }
    }

    /// `nil` if the registry has no such thing.
    func find(_ path: [String], query: [String: String] = [:]) async throws -> JSONValue? {
        do {
            return try await send(.get, path, query: query)
        } catch let refusal as Refusal where refusal.status == 404 && refusal.code > 40400 {
            return nil
        }
    }

    /// The value of a response's member.
    static func required<Value>(_ value: Value?, _ name: String) throws(CommandError) -> Value {
        guard let value else { throw CommandError("the registry's response has no valid \(name)") }
        return value
    }

    private func sendOnce(
        _ method: HTTPRequest.Method,
        _ path: [String],
        _ query: [String: String],
        _ body: JSONValue?,
        _ onlyReads: Bool
    ) async throws -> JSONValue {
        var url = endpoints[0].url.appending("")
        // A subject may contain slashes.
        url.path += path.map { $0.percentEncoded() }.joined(separator: "/")
        url.query = HTTPURL.encode(query)
        var request = HTTPRequest(method, url)
        request.headers["accept"] = Self.mediaType
        if method != .get { request.headers["content-type"] = Self.mediaType }
        if let body { request.body = ByteSlice(body.text) }
        request.maxResponseBytes = Self.maxResponseBytes
        let response: HTTPResponse
        do {
            response = try await endpoints[0].send(request, with: http, onlyReads: onlyReads)
            hasResponded = true
        } catch {
            throw CommandError(
                "no response from the registry at \(error.detail)",
                remedy: "give its URL with --registry, as in https://HOST:8081",
                exitCode: .unavailable
            )
        }
        let json = response.body.flatMap {
            try? JSONReader.parse(String(decoding: $0.array, as: UTF8.self)[...])
        }
        if response.isSuccess, let json { return json }
        if let code = json?["error_code"]?.integerValue {
            let message = json?["message"]?.stringValue ?? "error \(code)"
            throw Refusal(
                status: response.status,
                code: code,
                message: message,
                loginRemedy: endpoints[0].loginRemedy
            )
        }
        // A proxy in front of a registry has its own form of errors.
        if [401, 403, 502, 503, 504].contains(response.status) {
            throw Refusal(status: response.status, code: 0, message: "status \(response.status)")
        }
        throw CommandError(
            "\(url) does not respond as a schema registry does (status \(response.status))",
            remedy: "give a node's schema.registry.addr, or another registry, with --registry"
        )
    }
}
