import Admin
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeClient
import NodeCore
import Platform
import Security
import Undo

/// Serves the routes of undo, for the command and the console alike.
package struct UndoAPI: UndoBackend {
    let service: UndoService
    let forecasts: ForecastService
    private let remains: RemainsPurge
    private let audit: AuditLog

    package init(
        _ service: UndoService,
        forecasts: ForecastService,
        remains: RemainsPurge,
        audit: AuditLog
    ) {
        self.service = service
        self.forecasts = forecasts
        self.remains = remains
        self.audit = audit
    }

    package func respond(
        to route: UndoRoute,
        _ parameters: ConsoleParameters,
        from caller: UndoCaller
    ) async throws(ConsoleError) -> JSONValue {
        let rights = UndoRights(caller: caller, audit: audit)
        guard route != .list else { return try await list(parameters, rights) }
        guard route != .forecast else {
            return await forecasts.forecast(for: try PlannedAct(parameters, rights)).json(
                for: rights
            )
        }
        if let reason = caller.readOnlyReason { throw ConsoleError(403, reason) }
        let isDryRun = try parameters.flag("dry_run")
        var change =
            route == .restore
            ? try await UndoChange(undoing: parameters, service, rights)
            : try await UndoChange(purging: parameters, service, remains, rights)
        if isDryRun { return change.response(nil) }
        let plan = change.plan
        let progress = try await plan.carryOut(
            confirmedBy: parameters,
            for: caller.identity,
            request: caller.request,
            audit: audit
        ) { () throws(ConsoleError) in
            try await change.apply(with: service, by: caller.identity.principal)
        }
        return change.response(progress)
    }

    private func list(
        _ parameters: ConsoleParameters,
        _ rights: UndoRights
    ) async throws(ConsoleError) -> JSONValue {
        let (page, isBrief) = (
            try ConsolePage(parameters), try parameters.flag("brief", default: false)
        )
        let (all, isComplete, omitsRewinds) = await service.list(
            of: try parameters.subject(),
            withSizes: !isBrief,
            limitsRewinds: try parameters.flag("limit_rewinds", default: false)
        )
        let visible = all.reversed().filter {
            rights.may(.describe, on: $0.subject.resource) && page.matches($0.subject.resource.name)
        }
        // The command waits for acts to leave the list, so the list is complete unless a page is
        // requested.
        let isPaged = parameters.has("skip") || parameters.has("limit")
        let shown = isPaged ? page.select(visible) { _ in 0 } : visible
        let awaited = isBrief ? [] : await service.awaited(by: shown)
        return .object([
            "retention_ms": .integer(service.retention.rawValue), "complete": .bool(isComplete),
            "total": .integer(visible.count), "acts": .array(shown.map { $0.json(for: rights) }),
            "waiting_for": .array(awaited.map { .wire($0) }),
            "rewinds_omitted": .bool(omitsRewinds),
        ])
    }
}

extension ConsoleParameters {
    /// `nil` if neither a topic nor a group is given.
    func subject() throws(ConsoleError) -> ActSummary.Subject? {
        switch (has("topic"), has("group")) {
        case (true, true): throw ConsoleError(400, "give a topic or a group, not both")
        case (true, false): return .topic(try text("topic"))
        case (false, true): return .group(try text("group").asWireString)
        case (false, false): return nil
        }
    }
}

extension ActSummary {
    /// The shell command that undoes the act.
    var command: String {
        func word(_ text: String) -> String {
            let isPlain = text.allSatisfy {
                $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0))
            }
            return isPlain && !text.isEmpty
                ? text
                : "'\(text.split(separator: "'", omittingEmptySubsequences: false).joined(separator: "'\\''"))'"
        }
        let name = subject.resource.name.wireText
        var options = "--act \(word(id))"
        if kind == .enableCompaction { options += " --as=\(name.prefix(240))-restored" }
        let arguments =
            name.hasPrefix("-") ? "\(options) -- \(word(name))" : "\(word(name)) \(options)"
        return "chronik undo \(subject.resource.type == .topic ? "topic" : "group") \(arguments)"
    }

    fileprivate func json(for rights: UndoRights) -> JSONValue {
        let resource = subject.resource
        let isTopic = resource.type == .topic
        let mayChange =
            state == .kept && rights.caller.readOnlyReason == nil
            && destroying.allSatisfy { rights.may($0.operation, on: $0.resource, for: kind) }
        let mayPurge =
            mayChange
            && expiring.allSatisfy { rights.may($0.operation, on: $0.resource, for: kind) }
        let mayUndo = mayChange && rights.may(isTopic ? .create : .read, on: resource)
        return .object([
            "id": .string(id), "kind": .string(kind.rawValue),
            "topic": .wire(isTopic ? resource.name : nil),
            "group": .wire(isTopic ? nil : resource.name), "principal": .wire(principal),
            "principals": .array(principals.map { .wire($0) }),
            "time_ms": .integer(time.rawValue), "expires_ms": .integer(expiry.rawValue),
            "state": .string(state.rawValue), "records": .optional(records),
            "bytes": .optional(bytes), "positions": .optional(positions),
            "command": .string(command), "may_undo": .bool(mayUndo), "may_purge": .bool(mayPurge),
        ])
    }
}
