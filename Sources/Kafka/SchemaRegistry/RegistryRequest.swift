import JSONParsing
import Schemas
import Synchronization

/// A request of Confluent's HTTP API.
package struct RegistryRequest: Sendable {
    package typealias Parameter = (name: String, value: String)

    private static let flags: Set<String> = [
        "aliases", "defaultToGlobal", "deleted", "deletedAsNegative", "deletedOnly", "fetchMaxId",
        "force", "latestOnly", "normalize", "permanent", "recursive", "verbose",
    ]

    package let method: String
    /// The path's parts, without escapes.
    package let segments: [String]
    /// The first value of each parameter.
    package let query: [String: String]
    package let body: [UInt8]
    /// The identity of the node that received the request, for `/v1/metadata`.
    package var server = (clusterID: "", release: "")
    private let parameters: [Parameter]
    private let parsedBody = ParsedBody()

    /// A request is decided several times, and its body is parsed once.
    private final class ParsedBody: Sendable {
        let json = Mutex<ExactJSON?>(nil)
    }

    package init(_ method: String, _ segments: [String], parameters: [Parameter], body: [UInt8]) {
        (self.method, self.segments, self.body) = (method, segments, body)
        self.parameters = parameters
        query = Dictionary(parameters.map { ($0.name, $0.value) }) { first, _ in first }
    }

    package init(
        _ method: String,
        _ segments: [String],
        query: [String: String] = [:],
        body: [UInt8] = []
    ) {
        self.init(method, segments, parameters: query.map { ($0.key, $0.value) }, body: body)
    }

    /// Whether a success may be right however old the state is: an id never changes its meaning.
    package var asksForID: Bool {
        if case .schema(_, .whole)? = try? RegistryRoute(self) { true } else { false }
    }

    /// Whether the response is a string that is sent as it is.
    package var asksForText: Bool {
        switch try? RegistryRoute(self) {
        case .schema(_, .schema), .version(_, .schema): true
        default: false
        }
    }

    /// Whether a success has the status 204.
    package var hasEmptyResponse: Bool {
        if case .deleteContext? = try? RegistryRoute(self) { true } else { false }
    }

    /// For the audit log.
    package var name: String { "\(method) /\(segments.joined(separator: "/"))" }

    /// Throws the errors that do not depend on the registry's state.
    package func checkRoute() throws(RegistryError) { _ = try RegistryRoute(self) }

    // MARK: Contexts

    /// The C of a path that begins with `/contexts/C`, with its dot and without colons.
    var context: String? {
        guard segments.count > 1, segments[0] == "contexts" else { return nil }
        var name = segments[1].utf8[...]
        if name.first == UInt8(ascii: ":") { name.removeFirst() }
        if name.last == UInt8(ascii: ":") { name.removeLast() }
        return (name.first == UInt8(ascii: ".") ? "" : ".") + String(decoding: name, as: UTF8.self)
    }

    /// The segments after the context.
    var path: [String] { context == nil ? segments : Array(segments.dropFirst(2)) }

    /// Whether the path names the subject's context explicitly.
    var namesContext: Bool {
        context != nil || segments.contains(where: QualifiedSubject.namesContext)
    }

    /// A subject or a prefix, in the path's context unless it names its own.
    func qualified(_ text: String) -> String {
        guard let context, !QualifiedSubject.namesContext(text) else { return text }
        return QualifiedSubject(context: context, name: text).fullText
    }

    // MARK: Parameters

    /// Python writes `True`.
    func flag(_ name: String) -> Bool { query[name]?.lowercased() == "true" }

    func values(_ name: String) -> [String] { parameters.filter { $0.name == name }.map(\.value) }

    var format: TextFormat? { query["format"].flatMap { TextFormat(rawValue: $0.lowercased()) } }

    /// Refuses invalid values, because ignoring one would return a result that was not requested.
    func checkParameters() throws(RegistryError) {
        for (name, given) in parameters where !given.isEmpty {
            let (value, choices): (String, [String]) =
                switch name {
                case "format":
                    (given.lowercased(), ["default"] + TextFormat.allCases.map(\.rawValue))
                case "referenceFormat": (given, ["default", "qualified"])
                case _ where Self.flags.contains(name): (given.lowercased(), ["true", "false"])
                default: (given, [])
                }
            let expected: String? =
                switch name {
                case "offset": Int(value) ?? -1 >= 0 ? nil : "a whole number from 0"
                case "limit": Int(value) != nil ? nil : "a whole number"
                default:
                    choices.isEmpty || choices.contains(value)
                        ? nil : "one of \(choices.joined(separator: ", "))"
                }
            guard let expected else { continue }
            throw RegistryError(
                .badRequest,
                "The parameter \(name) is '\(given.prefix(64))'; expected \(expected)."
            )
        }
    }

    func page<Item>(of items: [Item], atMost most: Int = .max) -> ArraySlice<Item> {
        let limit = query["limit"].flatMap { Int($0) } ?? -1
        return items.dropFirst(max(0, query["offset"].flatMap { Int($0) } ?? 0))
            .prefix(limit <= 0 ? most : min(limit, most))
    }

    var isBodyParsed: Bool { parsedBody.json.withLock { $0 != nil } }

    func json() throws(RegistryError) -> ExactJSON {
        let json = parsedBody.json.withLock { known in
            let json = known ?? ExactJSON.document(body, maxValues: 50_000) ?? .null
            known = json
            return json
        }
        guard json.members != nil else {
            throw RegistryError(
                .badRequest,
                "The body must be a JSON object of at most 32 levels and 50000 values."
            )
        }
        return json
    }
}
