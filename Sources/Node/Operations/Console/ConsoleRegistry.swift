import Admin
import ControlPlane
import JSONParsing
import KafkaMessages
import NodeClient
import NodeCore
import Platform
import Registry
import SchemaRegistry
import Schemas
import Security
import Synchronization

/// The schema registry as one caller of the console may use it.
///
/// The registry checks the ACLs.
struct ConsoleRegistry: Sendable {
    private static let lookupTimeout = Nanoseconds.seconds(1)

    private let client: ConsoleContext

    init(_ client: ConsoleContext) throws(ConsoleError) {
        try client.requireDataAccess()
        guard client.sources.registry.isEnabled else {
            throw ConsoleError(404, "the cluster has no schema registry; set schema.registry.addr")
        }
        self.client = client
    }

    private var caller: RegistryCaller {
        RegistryCaller(identity: client.caller.identity, holdsToken: false)
    }

    /// The topic whose ACLs guard a subject.
    static func resource(of subject: String) -> AclResource {
        let stored = QualifiedSubject(subject).text
        return .topic(RegistryPermission(.describe, subject: stored).name.asWireString)
    }

    /// Reads the subject and checks the same ACLs as the change, so that a plan is refused if the
    /// change would be.
    func subject(
        in parameters: ConsoleParameters,
        for operation: AclOperation
    ) throws(ConsoleError) -> String {
        let subject = try parameters.text("subject", maxBytes: 1_024)
        guard !subject.isEmpty else { throw ConsoleError(400, "subject is empty; expected a name") }
        let api: APIKey =
            operation == .write
            ? .produce : operation == .delete ? .deleteTopics : .incrementalAlterConfigs
        try client.require(operation, on: Self.resource(of: subject), for: api)
        return subject
    }

    func send(
        _ method: String,
        _ path: [String],
        _ query: [String: String] = [:],
        body: JSONValue? = nil
    ) async throws(ConsoleError) -> ExactJSON {
        let bytes = await client.worker.run { body.map { Array($0.text.utf8) } ?? [] }
        do {
            let request = RegistryRequest(method, path, query: query, body: bytes)
            return try await client.sources.registry.respond(to: request, as: caller)
        } catch {
            throw ConsoleError(error.status == 422 ? 400 : error.status, error.message)
        }
    }

    /// Returns `nil` if the resource does not exist.
    func find(
        _ path: [String],
        _ query: [String: String] = [:],
        posting body: JSONValue? = nil
    ) async throws(ConsoleError) -> ExactJSON? {
        do throws(ConsoleError) {
            return try await send(body == nil ? "GET" : "POST", path, query, body: body)
        } catch  where error.status == 404 {
            return nil
        }
    }

    /// The subject's versions in ascending order, including soft-deleted ones.
    func versions(of subject: String) async throws(ConsoleError) -> [(number: Int, isDeleted: Bool)]
    {
        func numbers(_ list: ExactJSON?) -> [Int] {
            (list?.arrayValue ?? []).compactMap(\.integerValue).map { Int($0) }
        }
        let path = ["subjects", subject, "versions"]
        let all = numbers(try await send("GET", path, ["deleted": "true"]))
        let live = Set(numbers(try await find(path)))
        return all.sorted().map { ($0, !live.contains($0)) }
    }

    /// Looks up a schema with a timeout, because a registry without a leader takes longer to fail
    /// than a scan may take.
    ///
    /// `subject` is the subject of the record's topic, or names the context.
    func schema(
        _ identifier: SchemaIdentifier,
        subject: String
    ) async throws(ConsoleError) -> ResolvedSchema {
        let (done, loop) = (Signal(), client.cluster.loop)
        let outcome = Mutex<Result<ResolvedSchema, RegistryError>?>(nil)
        Task(executorPreference: loop) {
            do throws(RegistryError) {
                let found = try await client.sources.registry.schema(
                    identifier,
                    subject: subject,
                    as: caller
                )
                outcome.withLock { $0 = .success(found) }
            } catch {
                outcome.withLock { $0 = .failure(error) }
            }
            done.fire()
        }
        Task(executorPreference: loop) {
            await loop.sleep(for: Self.lookupTimeout)
            done.fire()
        }
        await done.wait()
        switch outcome.withLock({ $0 }) {
        case .success(let found): return found
        case .failure(let error): throw ConsoleError(error.status, error.message)
        case nil: throw ConsoleError(504, "the registry did not respond; retry")
        }
    }

    /// The id of the subject's latest schema, and `json` encoded by it.
    func encode(
        _ json: [UInt8],
        part: String,
        subject: String,
        message: String?
    ) async throws(ConsoleError) -> [UInt8] {
        let latest = try await find(["subjects", subject, "versions", "latest"])
        guard let id = latest?["id"]?.integerValue.flatMap({ Int32(exactly: $0) }) else {
            throw ConsoleError(
                404,
                "there is no subject '\(subject.prefix(256))'; register a schema"
            )
        }
        let holder = QualifiedSubject(latest?["subject"]?.stringValue ?? subject).fullText
        let schema = try await self.schema(.id(id), subject: holder).schema
        let encoded = await client.worker.run {
            Result { () throws(SchemaError) in try schema.encode(json: json, messageName: message) }
        }
        switch encoded {
        case .success(let payload): return SchemaIdentifier.id(id).bytes + payload
        case .failure(let error):
            throw ConsoleError(
                400,
                "the \(part) does not fit the schema \(id): \(error.description)"
            )
        }
    }
}
