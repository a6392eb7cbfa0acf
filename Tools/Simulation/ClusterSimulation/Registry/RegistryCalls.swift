import Broker
import JSONParsing
import KafkaHistory
import Platform
import Registry
import SchemaRegistry
import Security

/// Requests to one node's registry, whose responses go to the ledger.
///
/// They enter below the HTTP server, which needs real sockets. A call into a node that is killed
/// never returns.
struct RegistryCalls: Sendable {
    typealias Entry = SchemaLedger.Entry

    private enum Reply {
        case success(ExactJSON, during: ClosedRange<Int>)
        case notFound(during: ClosedRange<Int>)
        /// The request failed, but its change may still have been applied.
        case failure
    }

    static let caller = RegistryCaller(
        identity: ClientIdentity(
            principal: .anonymous,
            host: "clients",
            listener: "schema-registry"
        )
    )

    let node: Int32
    let service: RegistryService
    let workload: RegistryWorkload

    private var world: ClusterWorld { workload.world }

    /// A schema is named by its first field, whose default makes it compatible with all others.
    ///
    /// Only a shared field can make it incompatible. With `isLarge` the request, but not the stored
    /// schema, is large enough for the workers of large schemas.
    func register(_ schema: String, in subject: String, isLarge: Bool = false) async -> Entry? {
        let shared = SchemaLedger.SharedField(of: schema)
        var fields = #"{"name":"\#(schema)","type":"int","default":0}"#
        if let shared {
            let value = shared == .int ? "0" : "\"\""
            fields += #",{"name":"shared","type":"\#(shared.rawValue)","default":\#(value)}"#
        }
        let padding = String(repeating: " ", count: isLarge ? SchemaJob.smallBytes : 0)
        let text = #"{"type":"record","name":"r",\#(padding)"fields":[\#(fields)]}"#
        let body = Array(ExactJSON.object([("schema", .string(text))]).text.utf8)
        let request = RegistryRequest("POST", ["subjects", subject, "versions"], body: body)
        guard case .success(let json, let time) = await send(request, mayConflict: shared != nil),
            let entry = entry(json)
        else { return nil }
        if entry.schema != schema || entry.version.subject != subject {
            report("responds to the registration of \(schema) in \(subject) with \(json.text)")
        }
        world.onNarrate?("node \(node) registers \(schema) with id \(entry.id) as \(entry.version)")
        world.counts.schemas += 1
        workload.record { $0.see(entry, during: time) }
        return entry
    }

    /// `wholeSubject` if the version is its subject's only one; returns whether it succeeded.
    func delete(_ entry: Entry, as state: SchemaLedger.State, wholeSubject: Bool) async -> Bool {
        let version = entry.version
        let path = wholeSubject ? ["subjects", version.subject] : Self.path(of: version)
        workload.record { $0.request(state, of: version) }
        let request = RegistryRequest("DELETE", path, query: ["permanent": "\(state == .absent)"])
        guard case .success(_, let time) = await send(request) else { return false }
        world.onNarrate?("node \(node) makes \(version) \(state.rawValue)")
        workload.record { $0.see(version, as: state, during: time) }
        return true
    }

    func lookUp(_ version: SchemaLedger.Version) async {
        let request = RegistryRequest("GET", Self.path(of: version), query: ["deleted": "true"])
        switch await send(request) {
        case .success(let json, let time):
            if let entry = entry(json) { workload.record { $0.see(entry, during: time) } }
        case .notFound(let time): workload.record { $0.see(version, as: .absent, during: time) }
        case .failure: break
        }
    }

    /// A node serves an id that it knows from its own copy, so a success says nothing of versions.
    func lookUpID(of entry: Entry) async {
        let context = entry.version.context
        let query = context == QualifiedSubject.defaultContext ? [:] : ["subject": ":\(context):"]
        switch await send(RegistryRequest("GET", ["schemas", "ids", "\(entry.id)"], query: query)) {
        case .success(let json, _):
            let schema = Self.schema(in: json) ?? json.text
            workload.record { $0.see(id: entry.id, in: context, naming: schema) }
        case .notFound(let time):
            workload.record { $0.see(entry.version, as: .absent, during: time) }
        case .failure: break
        }
    }

    func list() async -> [Entry]? {
        func request(deleted: Bool) -> RegistryRequest {
            let query = ["subjectPrefix": ":*:", "deleted": "\(deleted)"]
            return RegistryRequest("GET", ["schemas"], query: query)
        }
        guard case .success(let json, let time) = await send(request(deleted: true)) else {
            return nil
        }
        // The list does not say which versions are soft-deleted. A second one has the others; a
        // version that it lacks has been deleted by the time of its response.
        guard case .success(let live, let later) = await send(request(deleted: false))
        else { return nil }
        let liveVersions = Set((live.arrayValue ?? []).compactMap(entry).map(\.version))
        let entries = (json.arrayValue ?? []).compactMap(entry).map {
            var entry = $0
            entry.state = liveVersions.contains(entry.version) ? .live : .softDeleted
            return entry
        }
        workload.record { $0.see(all: entries, during: time.lowerBound...later.upperBound) }
        return entries
    }

    private func send(_ request: RegistryRequest, mayConflict: Bool = false) async -> Reply {
        let began = world.history.count
        do {
            let json = try await service.respond(to: request, as: Self.caller)
            world.counts.responseCount += 1
            return .success(json, during: began...world.history.count)
        } catch {
            if error.status == 404 && request.method == "GET" {
                return .notFound(during: began...world.history.count)
            }
            if mayConflict, error.kind == .incompatible { return .failure }
            if error.status != 500 { report("responds to \(request.name) with \(error.json.text)") }
            workload.lastFailure = "node \(node) fails \(request.name): \(error)"
            world.onNarrate?(workload.lastFailure)
            return .failure
        }
    }

    private func report(_ what: String) {
        if !world.isOver { world.report(.wrongResponse, "the registry of node \(node) \(what)") }
    }

    private static func path(of version: SchemaLedger.Version) -> [String] {
        ["subjects", version.subject, "versions", "\(version.number)"]
    }

    private static func schema(in json: ExactJSON) -> String? {
        let text = json["schema"]?.stringValue ?? ""
        let parsed = try? ExactJSON(parsing: Array(text.utf8), maxDepth: 8)
        return parsed?["fields"]?.arrayValue?.first?["name"]?.stringValue
    }

    private func entry(_ json: ExactJSON) -> Entry? {
        guard let subject = json["subject"]?.stringValue,
            let number = json["version"]?.integerValue,
            let id = json["id"]?.integerValue, let schema = Self.schema(in: json)
        else {
            report("shows a version as \(json.text)")
            return nil
        }
        return Entry(
            version: SchemaLedger.Version(subject: subject, number: number),
            id: id,
            schema: schema,
            state: json["deleted"]?.boolValue == true ? .softDeleted : .live
        )
    }
}
