import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform
import Security
import Tables

/// The read-only Iceberg REST catalog, whose one namespace has the tables of all topics.
///
/// It never pages a list, which the specification allows.
struct CatalogRoutes {
    private static let namespace = "chronik"
    /// Reserved before a metadata file is read, which limits concurrent reads; few files are larger.
    private static let usualFileBytes = 256 << 10

    /// As the specification writes them; it does not list the route of the configuration.
    private static let endpoints = Route.allCases
        .filter { $0.kind == .catalog && $0 != .catalogConfig }
        .map { route in
            route.rawValue.split(separator: "/").filter { $0 != CatalogError.pathRoot }
                .map { $0 == "v1" ? "v1/{prefix}" : $0 }.joined(separator: "/")
        }

    let call: ProxyCall

    /// The error for a request under `/iceberg` that matches no route.
    static func refusal(of method: String, at segments: [String]) -> ProxyError {
        if segments.dropFirst().elementsEqual(["v1", "oauth", "tokens"]) {
            let remedy = "send a password (HTTP Basic), or a token of your identity provider"
            return ProxyError(.noRoute, "this catalog issues no tokens; \(remedy)")
        }
        guard method != "GET", method != "HEAD" else {
            return ProxyError(.noRoute, "no such path; /iceberg/v1/config lists the endpoints")
        }
        return ProxyError(
            .badMethod,
            "this catalog is read-only; write to the topic, set its iceberg.* keys, or run `chronik table delete`"
        )
    }

    func respond() async throws -> AdminResponse {
        do {
            return try await serve()
        } catch let error as CatalogError {
            return error.response
        }
    }

    private func serve() async throws -> AdminResponse {
        let (route, name) = (call.path.route, JSONValue.array([.string(Self.namespace)]))
        if route == .catalogConfig { return .json(configuration) }
        if route == .namespaces {
            let parent = call.argument("parent") ?? ""
            if !parent.isEmpty { try Self.require(namespace: parent) }
            return .json(.object(["namespaces": .array(parent.isEmpty ? [name] : [])]))
        }
        try Self.require(namespace: call.path.namespace)
        switch route {
        case .namespace: return .json(.object(["namespace": name, "properties": .object([:])]))
        case .namespaceExists: return .noContent
        case .tables: return try await list(in: name)
        case .tableExists:
            _ = try await find(for: .describe)
            return .noContent
        default: return try await load()
        }
    }

    /// A reader's own properties take precedence over `defaults`.
    private var configuration: JSONValue {
        let defaults = call.node.catalogDefaults.sorted { $0.key < $1.key }
        return .object([
            "defaults": .object(defaults.map { (name: $0.key, value: .string($0.value)) }),
            "overrides": .object([:]), "endpoints": .array(Self.endpoints.map { .string($0) }),
        ])
    }

    private static func require(namespace name: String) throws(CatalogError) {
        guard name != namespace else { return }
        throw CatalogError(
            404,
            type: "NoSuchNamespaceException",
            "there is no namespace \(name.quotedInput); all tables are in '\(namespace)'"
        )
    }

    /// A node that is cut off must not serve a deleted table, or a version whose files are gone.
    private func currentImage() async throws(CatalogError) -> MetadataImage {
        do {
            return try await call.node.cluster.metadata.linearizableImage()
        } catch {
            throw CatalogError(503, "\(error.message); retry, or ask another node")
        }
    }

    private func list(in namespace: JSONValue) async throws -> AdminResponse {
        let image = try await currentImage()
        let access = call.access(.metadata)
        return try await call.work {
            let identifiers = image.tables.all.filter {
                TopicTables(image).publishedHead(of: $0) != nil
            }
            .compactMap { image.topic($0.topicID)?.name }
            .filter { access.isVisible($0) }.map(TopicTable.name(ofTopic:)).sorted()
            .map { JSONValue.object(["namespace": namespace, "name": .string($0)]) }
            return .json(.object(["identifiers": .array(identifiers)]))
        }
    }

    /// To a caller without Describe on its topic, a table looks like one that does not exist.
    private func find(
        for operation: AclOperation
    ) async throws -> (table: TopicTable, head: TableVersion) {
        let (image, name) = (try await currentImage(), call.path.table)
        let api: APIKey = operation == .read ? .fetch : .metadata
        if let topic = TopicTables(image).topicOfTable(named: name),
            call.access(api).denial(of: .describe, on: .topic(topic.name)) == nil
        {
            try call.require(operation, on: .topic(topic.name), for: api)
            if let table = image.tables.live(of: topic.id),
                let head = TopicTables(image).publishedHead(of: table)
            {
                return (table, head)
            }
        }
        throw CatalogError(
            404,
            type: "NoSuchTableException",
            "there is no table \(name.wireText.quotedInput) that you may see; a table has its topic's"
                + " name with _ for each dot, and appears soon after iceberg.mode is set"
        )
    }

    private func load() async throws -> AdminResponse {
        let (table, head) = try await find(for: .read)
        try call.reserve(Self.usualFileBytes)
        let file: (json: ByteSlice, url: String)
        do {
            file = try await call.node.tables.metadata(of: table, at: head)
        } catch {
            throw CatalogError(503, "the table's metadata cannot be read: \(error)")
        }
        // The file, and its copy in the response.
        let rest = max(0, 2 * file.json.count - Self.usualFileBytes)
        try call.reserve(rest, besides: Self.usualFileBytes)
        return try await call.work { [file] in
            var body = "{\"metadata-location\":\(JSONValue.string(file.url).text),\"metadata\":"
            body += file.json.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
            body += ",\"config\":{}}\n"
            return AdminResponse(status: 200, contentType: "application/json", body: body)
        }
    }
}
