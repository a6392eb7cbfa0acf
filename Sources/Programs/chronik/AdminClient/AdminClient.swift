import HTTP
import Platform

/// Sends requests to an admin port of the command's cluster.
struct AdminClient {
    /// A response whose status is not 200.
    struct Refusal: CommandErrorConvertible {
        /// The codes that the command acts on.
        enum Code: String {
            /// The node lacks the route, rather than what it names.
            case unknownRoute = "unknown_route"
            /// A node cannot be removed until its replicas that are kept for undo have moved.
            case keptReplicasMoving = "kept_replicas_moving"
        }

        let status: Int
        let message: String
        /// `nil` for any other code.
        var code: Code?
        /// Replaces the remedy of a 401.
        var loginRemedy: String?

        /// Whether the same request may succeed once the cluster has settled.
        var isTransient: Bool { status == 503 || status == 504 }

        var commandError: CommandError {
            switch status {
            case _ where code == .unknownRoute:
                CommandError(
                    "the node that was asked does not know this request",
                    remedy: "upgrade it to this command's release, or name another with --admin"
                )
            case 401:
                CommandError(
                    "the admin port refuses the request: \(message)",
                    remedy: loginRemedy
                        ?? "give --admin-token-file, or a login as for the brokers, such as --sasl-user and its password",
                    exitCode: .denied
                )
            case 403: CommandError(message, exitCode: .denied)
            case 503: CommandError(message, remedy: "see `chronik cluster health`, and try again")
            default: CommandError(message)
            }
        }
    }

    /// Longer than a node waits for a recovery point, or for a link's source.
    private static let timeoutMilliseconds: Milliseconds = 130_000

    let locator: AdminLocator
    private let transport: AdminTransport

    /// Contacts nothing yet; the nodes in `avoiding` are asked only if no other responds.
    init(
        _ context: CommandContext,
        avoiding: [Int32] = [],
        probeMilliseconds: Milliseconds = 10_000
    ) throws {
        let options = try ConnectionOptions(context)
        locator = try AdminLocator(
            options,
            context,
            avoiding: avoiding,
            probeMilliseconds: probeMilliseconds
        )
        transport = try AdminTransport(
            timeoutMilliseconds: Self.timeoutMilliseconds,
            options
        )
    }

    func get(_ path: String, query: [String: String] = [:]) async throws -> AdminDocument {
        if let endpoint = locator.current {
            do {
                return try await transport.send(.get, path, query: query, to: endpoint)
            } catch {
                guard Self.isTransient(error) else { throw error }
            }
        }
        return try await transport.send(.get, path, query: query, to: locator.locate(for: .reading))
    }

    /// Sends a POST only once, since a request without a response may have taken effect.
    @discardableResult
    func post(_ path: String, body: JSONValue? = nil) async throws -> AdminDocument {
        try await transport.send(.post, path, body: body, to: locator.locate(for: .changing))
    }

    /// Whether another node, or the same one later, may respond.
    static func isTransient(_ error: any Error) -> Bool {
        (error as? Refusal)?.isTransient ?? (CommandError(error).exitCode == .unavailable)
    }
}

extension AdminClient.Refusal {
    /// `nil` if the body is not an error of the admin API.
    init?(status: Int, body: JSONValue?, loginRemedy: String? = nil) {
        guard let message = body?["error"]?.stringValue else { return nil }
        self.init(status: status, message: message, loginRemedy: loginRemedy)
        code = (body?["code"]?.stringValue).map(Code.init(rawValue:)) ?? codeInText
    }

    /// Derives the code from the message, since the releases up to 0.5.0 send none.
    private var codeInText: Code? {
        if status == 404, message.hasPrefix("no such path") { return .unknownRoute }
        return isTransient && message.contains("kept for undo") ? .keptReplicasMoving : nil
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
