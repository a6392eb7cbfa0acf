import Admin
import Bytes
import ClusterMetadata
import Cryptography
import KafkaWire
import Platform
import Security
import Undo

/// What a change would do, in sentences for the user.
struct ChangePlan: Sendable {
    /// The changed resource, as the audit log names it.
    let resource: String
    /// The summary is also the audit log's detail, so it holds no password and no record.
    let summary: String
    var details: [String] = []
    var warnings: [String] = []
    /// The state that must not change between preview and confirmation; `nil` if the change needs
    /// no confirmation.
    var basis: String?
    /// The extent of the change, if that depends on when it was planned; it is part of the id.
    var scope: String?

    var id: String? {
        basis.map {
            let digest = HashFunction.sha256.hash(ByteSlice("\(resource)\n\(summary)\n\($0)"))
            return Base64.url.encode(Array(digest.prefix(15))) + (scope.map { ".\($0)" } ?? "")
        }
    }

    private static func confirmedID(in parameters: ConsoleParameters) throws(ConsoleError) -> String
    {
        try parameters.text("plan_id", default: "", maxBytes: ConsoleOperation.maxDocumentBytes)
    }

    static func confirmedScope(in parameters: ConsoleParameters) throws(ConsoleError) -> String? {
        try confirmedID(in: parameters).split(separator: ".", maxSplits: 1)
            .dropFirst().first.map(String.init)
    }

    func members(summary: String, isDryRun: Bool) -> [(name: String, value: JSONValue)] {
        [
            ("dry_run", .bool(isDryRun)), ("summary", .string(summary)),
            ("details", .array(details.map { .string($0) })),
            ("warnings", .array(warnings.map { .string($0) })), ("plan_id", .optional(id)),
        ]
    }

    /// Applies a change if its plan is confirmed, and audits it; every change goes through here.
    func carryOut<Outcome>(
        confirmedBy parameters: ConsoleParameters,
        for client: ClientIdentity,
        request: String,
        audit: AuditLog,
        _ apply: () async throws(ConsoleError) -> Outcome
    ) async throws(ConsoleError) -> Outcome {
        if let id, try Self.confirmedID(in: parameters) != id {
            throw ConsoleError(
                409,
                "nothing was changed: the plan is missing or out of date; preview the change "
                    + "(dry_run), and confirm that plan (plan_id)"
            )
        }
        func record(_ prefix: String) {
            audit.changed(client, request: request, resource: resource, detail: prefix + summary)
        }
        do throws(ConsoleError) {
            let outcome = try await apply()
            record("")
            return outcome
        } catch  where error.status >= 500 {
            record("failed, and may have taken effect: ")
            throw ConsoleError(error.status, "it may have taken effect: \(error.message)")
        }
    }
}

/// One action of the console.
///
/// The initializer checks the ACLs and the input, and changes nothing.
protocol ConsoleChange: Sendable {
    /// Checks the node's ``ConsoleWriters``, before anything else.
    static func requireAccess(of client: ConsoleContext) throws(ConsoleError)

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError)

    var plan: ChangePlan { get }

    /// The topic or group from which the change may delete data, so that it can be undone.
    var undoSubject: ActSummary.Subject? { get }

    /// Returns what happened, as a sentence.
    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String

    func response(summary: String, isDryRun: Bool) -> JSONValue
}

extension ConsoleChange {
    static func requireAccess(of client: ConsoleContext) throws(ConsoleError) {
        try client.requireWriteAccess()
    }

    func response(summary: String, isDryRun: Bool) -> JSONValue {
        .object(plan.members(summary: summary, isDryRun: isDryRun))
    }

    var undoSubject: ActSummary.Subject? { nil }

    static func run(
        _ operation: ConsoleOperation,
        _ parameters: ConsoleParameters,
        client: ConsoleContext
    ) async throws(ConsoleError) -> JSONValue {
        try requireAccess(of: client)
        let isDryRun = try parameters.flag("dry_run")
        let change = try await Self(parameters, client: client)
        if isDryRun { return change.response(summary: change.plan.summary, isDryRun: true) }
        func latestAct() async -> ActSummary? {
            guard let subject = change.undoSubject else { return nil }
            return await client.sources.undo.service.latestAct(of: subject)
        }
        let earlier = await latestAct()
        let outcome = try await change.plan.carryOut(
            confirmedBy: parameters,
            for: client.caller.identity,
            request: "POST /api/v1/\(operation.rawValue)",
            audit: client.sources.audit
        ) { () throws(ConsoleError) in try await change.apply(as: client) }
        let response = change.response(summary: outcome, isDryRun: false)
        guard let act = await latestAct(), act != earlier, case .object(let members) = response
        else { return response }
        return .object(members + [(name: "undo", value: .string(act.command))])
    }
}

extension ConsoleContext {
    /// The sentence about undo in the plan of a destructive change.
    func undoSentence(for planned: PlannedAct) async -> String {
        await sources.undo.forecasts.forecast(for: planned).sentence
    }
}
