import Admin
import Bytes
import Cryptography
import KafkaWire
import Platform
import Security

/// What a change would do, in sentences for its user.
struct ChangePlan: Sendable {
    /// As the audit log names it.
    let resource: String
    /// Also the audit log's detail, so it holds no password and no record.
    let summary: String
    var details: [String] = []
    var warnings: [String] = []
    /// Set if the change must be confirmed: what must be the same then as when it was shown.
    var basis: String?

    var id: String? {
        basis.map {
            let digest = HashFunction.sha256.hash(ByteSlice("\(resource)\n\(summary)\n\($0)"))
            return Base64.url.encode(Array(digest.prefix(15)))
        }
    }
}

/// One action of the console.
///
/// Making it checks the ACLs and the input, and changes nothing.
protocol ConsoleChange: Sendable {
    /// Checks the node's ``ConsoleWriters``, before anything else.
    static func requireAccess(of client: ConsoleClient) throws(ConsoleError)

    init(_ parameters: ConsoleParameters, client: ConsoleClient) async throws(ConsoleError)

    var plan: ChangePlan { get }

    /// Returns what happened, as a sentence.
    func apply(as client: ConsoleClient) async throws(ConsoleError) -> String

    func response(summary: String, isDryRun: Bool) -> JSONValue
}

extension ConsoleChange {
    static func requireAccess(of client: ConsoleClient) throws(ConsoleError) {
        try client.requireWriteAccess()
    }

    func response(summary: String, isDryRun: Bool) -> JSONValue {
        .object([
            "dry_run": .bool(isDryRun), "summary": .string(summary),
            "details": .array(plan.details.map { .string($0) }),
            "warnings": .array(plan.warnings.map { .string($0) }),
            "plan_id": .optional(plan.id),
        ])
    }

    /// The one way to a change: past the node's setting, after its plan, and into the audit log.
    static func run(
        _ operation: ConsoleOperation,
        _ parameters: ConsoleParameters,
        client: ConsoleClient
    ) async throws(ConsoleError) -> JSONValue {
        try requireAccess(of: client)
        let isDryRun = try parameters.flag("dry_run")
        let change = try await Self(parameters, client: client)
        let plan = change.plan
        func audit(_ prefix: String) {
            client.sources.audit.changed(
                client.caller.identity,
                request: "POST /api/v1/\(operation.rawValue)",
                resource: plan.resource,
                detail: prefix + plan.summary
            )
        }
        if isDryRun { return change.response(summary: plan.summary, isDryRun: true) }
        if let id = plan.id, try parameters.text("plan_id", default: "") != id {
            throw ConsoleError(
                409,
                "nothing was changed: the plan is missing or out of date; preview the change "
                    + "(dry_run), and confirm that plan (plan_id)"
            )
        }
        do throws(ConsoleError) {
            let outcome = try await change.apply(as: client)
            audit("")
            return change.response(summary: outcome, isDryRun: false)
        } catch  where error.status >= 500 {
            audit("failed, and may have taken effect: ")
            throw ConsoleError(error.status, "it may have taken effect: \(error.message)")
        }
    }
}

extension String {
    /// As Kafka's messages and the ACLs hold a name.
    var asWireString: String { String(wireBytes: utf8) }

    static func counted(_ count: some BinaryInteger, _ noun: String) -> String {
        "\(count) \(noun)\(count == 1 ? "" : "s")"
    }
}
