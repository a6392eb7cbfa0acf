import Admin
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security
import Undo

/// An undo or a purge whose ACLs and input are checked; the initializers change nothing.
struct UndoChange: Sendable {
    private enum Kind: Sendable {
        case undo(acceptsMissing: Bool)
        /// With the plan for what no act keeps, which is then the last of the plans.
        case purge(RemainsPurge, RemainsPurge.Plan?)
    }

    /// After this time the response lists what is still pending, and the cluster continues by
    /// itself.
    private static let wait = Nanoseconds.seconds(3)

    private let kind: Kind
    /// Never empty, and all for one topic or group; an undo has exactly one plan.
    private let plans: [UndoPlan]
    /// The acts that a purge has added for what no act kept.
    private var added: [Int64] = []

    init(
        undoing parameters: ConsoleParameters,
        _ service: UndoService,
        _ rights: UndoRights
    ) async throws(ConsoleError) {
        guard let subject = try parameters.subject() else {
            throw ConsoleError(400, "topic or group is missing")
        }
        let id = try parameters.has("act") ? parameters.text("act") : nil
        let name = try parameters.has("as") ? parameters.text("as", maxBytes: 256) : nil
        kind = .undo(acceptsMissing: try parameters.flag("accept_missing", default: false))
        let replaces = try parameters.flag("replace", default: false)
        let keepsPositions = try parameters.flag("keep_positions", default: false)
        // Checked before planning, whose errors reveal which acts and topics exist.
        try rights.require(.describe, on: subject.resource)
        if let name { try rights.require(.create, on: .topic(name)) }
        do {
            plans = [
                try await service.planUndo(
                    of: subject,
                    act: id,
                    as: name,
                    replacing: replaces,
                    keepingPositions: keepsPositions
                ) { rights.may(.describe, on: .group($0)) }
            ]
        } catch {
            throw ConsoleError(error)
        }
        try rights.require(plans[0])
    }

    init(
        purging parameters: ConsoleParameters,
        _ service: UndoService,
        _ remains: RemainsPurge,
        _ rights: UndoRights
    ) async throws(ConsoleError) {
        var plans: [UndoPlan] = []
        var covered: Set<String> = []
        // Newest first, because a purge includes earlier acts.
        for id in try await Self.acts(named: parameters, service, rights).reversed()
        where !covered.contains(id) {
            let plan: UndoPlan
            do {
                plan = try await service.planPurge(act: id)
            } catch {
                throw ConsoleError(error)
            }
            try rights.require(plan)
            plans.append(plan)
            covered.formUnion(plan.acts)
        }
        var rest: RemainsPurge.Plan?
        var absence = "there is no such act to purge; see chronik undo list"
        let searchesBucket = try parameters.flag("search_bucket", default: false)
        if case .topic(let name) = try parameters.subject(), !parameters.has("act") {
            do {
                rest = try await remains.plan(of: name, searchingBucket: searchesBucket)
            } catch {
                throw ConsoleError(error)
            }
            let limit = "only from feature level 5 on; upgrade every node"
            absence =
                remains.isAvailable
                ? "there is no such act to purge, and no deleted topic or record of that name"
                : "there is no such act to purge, and final deletions are erased \(limit)"
            if !remains.isAvailable, !plans.isEmpty {
                plans[0].warnings.append("Deletions that are final already are erased \(limit).")
            }
        } else if searchesBucket {
            throw ConsoleError(400, "searching the bucket needs a topic, and no act")
        } else if !parameters.has("group") {
            absence += ", or purge by topic to erase what is final already"
        }
        if let shown = rest?.shown {
            do throws(ConsoleError) {
                try rights.require(shown)
                plans.append(shown)
            } catch {
                // The acts alone may need fewer rights.
                guard !plans.isEmpty, !searchesBucket else { throw error }
                plans[0].warnings.append(
                    "Deletions that are final already are not erased: \(error.message)"
                )
                rest = nil
            }
        }
        guard !plans.isEmpty else { throw ConsoleError(404, absence) }
        (kind, self.plans) = (.purge(remains, rest), plans)
    }

    /// The ids of the acts that the caller may see, oldest first.
    private static func acts(
        named parameters: ConsoleParameters,
        _ service: UndoService,
        _ rights: UndoRights
    ) async throws(ConsoleError) -> [String] {
        let subject = try parameters.subject()
        let id = try parameters.has("act") ? parameters.text("act") : nil
        guard subject != nil || id != nil else {
            throw ConsoleError(400, "act, topic or group is missing")
        }
        if let subject { try rights.require(.describe, on: subject.resource) }
        let (all, isComplete) = await service.list(of: subject, withSizes: false)
        let acts = all.filter {
            (id == nil || $0.id == id) && rights.may(.describe, on: $0.subject.resource)
        }
        guard isComplete || id != nil && !acts.isEmpty else {
            throw ConsoleError(
                503,
                "the metadata's leader or a group coordinator does not respond; retry"
            )
        }
        return acts.map(\.id)
    }

    private var acts: [String] { plans.flatMap(\.acts) }

    /// The plan for the audit log and the plan's id, without the figures that grow while it is
    /// shown.
    var plan: ChangePlan {
        let resource = plans[0].act.subject.resource
        var summary = "act\(acts.count == 1 ? "" : "s") " + acts.joined(separator: ", ")
        var basis = plans.map(\.basis)
        if case .undo = kind {
            summary = "Undo \(summary)" + (plans[0].name.map { " as topic \($0)" } ?? "")
            if plans[0].replacesTopic { summary += ", deleting the present topic of that name" }
            if plans[0].keepsPositions { summary += ", keeping the groups' positions" }
            if !plans[0].missing.isEmpty { summary += ", accepting what is missing" }
            if resource.type == .group { basis += plans[0].details }
        } else if case .purge(_, let rest?) = kind {
            summary = "Purge " + (acts.isEmpty ? "" : "\(summary) and ") + "the final deletions"
            basis.append(rest.basis)
        } else {
            summary = "Purge \(summary)"
        }
        return ChangePlan(
            resource: "\(resource.type == .topic ? "topic" : "group"):\(resource.name)",
            summary: summary + ".",
            basis: "\(basis)"
        )
    }

    mutating func apply(
        with service: UndoService,
        by principal: Principal
    ) async throws(ConsoleError) -> UndoProgress {
        do {
            switch kind {
            case .purge(let remains, let rest):
                if let rest { added = try await remains.begin(rest) }
                let ofActs = plans.dropLast(rest == nil ? 0 : 1)
                if let first = ofActs.first {
                    let others = Array(ofActs.dropFirst())
                    let progress = try await service.purge(first, and: others, within: Self.wait)
                    guard progress == .done else { return progress }
                }
                return await remains.wait(for: added, within: Self.wait)
            case .undo(let acceptsMissing):
                return try await service.undo(
                    plans[0],
                    acceptingMissing: acceptsMissing,
                    by: principal.description,
                    within: Self.wait
                )
            }
        } catch {
            // The acts before the one that failed are purged.
            let refusal = ConsoleError(error)
            throw plans.count > 1
                ? ConsoleError(max(refusal.status, 500), refusal.message) : refusal
        }
    }

    /// `progress` is `nil` for a dry run.
    func response(_ progress: UndoProgress?) -> JSONValue {
        func lines(_ lines: [String]) -> JSONValue { .array(lines.map { .wire($0) }) }
        let noun = if case .undo = kind { "undo" } else { "purge" }
        let remainders = plans.compactMap(\.remainder).distinct { $0 }
        let summary =
            switch progress {
            case nil where plans.count > 1 && !remainders.isEmpty:
                "Erase the deleted records from the topic's log; this is final."
            case nil where plans.count == 1: plans[0].summary
            case nil where plans.contains(where: \.acts.isEmpty):
                "Erase all that was deleted under this name; this is final."
            case nil: "Erase what \(acts.count) acts keep; this is final."
            case .done: (["The \(noun) is done."] + remainders).joined(separator: " ")
            case .pending(let awaited):
                "The \(noun) has begun, and waits for: \(awaited.joined(separator: "; "))."
            }
        let details = plans.flatMap { plans.count == 1 ? $0.details : [$0.summary] + $0.details }
        return .object([
            "dry_run": .bool(progress == nil), "summary": .wire(summary), "details": lines(details),
            "warnings": lines(plans.flatMap(\.warnings).distinct { $0 }),
            "missing": lines(plans.flatMap(\.missing)),
            "differences": .array(plans.flatMap(\.differences).map(\.json)),
            "acts": lines(acts + added.map { "\($0)" }), "finished": .bool(progress == .done),
            "remaining": lines(remainders), "plan_id": .optional(plan.id),
        ])
    }
}

extension ConsoleError {
    fileprivate init(_ failure: MetadataError) {
        // A retry does not bring back a topic that was deleted after the act.
        let code = failure.code == .unknownTopicOrPartition ? .policyViolation : failure.code
        self =
            ConsoleError(code: code.rawValue, message: failure.message)
            ?? ConsoleError(500, failure.message)
    }
}
