import Admin
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security
import Tables
import Undo

/// Serves the routes of tables, for the command and the console alike.
package struct TableAPI: TableBackend {
    private let cluster: ClusterState
    private let tables: TableService
    private let forecasts: ForecastService
    private let audit: AuditLog
    private let worker: Worker

    package init(
        _ cluster: ClusterState,
        tables: TableService,
        forecasts: ForecastService,
        audit: AuditLog,
        worker: Worker
    ) {
        (self.cluster, self.tables, self.forecasts) = (cluster, tables, forecasts)
        (self.audit, self.worker) = (audit, worker)
    }

    package func respond(
        to route: TableRoute,
        _ parameters: ConsoleParameters,
        from caller: UndoCaller
    ) async throws(ConsoleError) -> JSONValue {
        let rights = UndoRights(caller: caller, audit: audit)
        switch route {
        case .list: return await list(try ConsolePage(parameters), rights)
        case .details: return try await details(of: try parameters.text("topic"), rights)
        case .delete: return try await delete(parameters, rights)
        }
    }

    private func list(_ page: ConsolePage, _ rights: UndoRights) async -> JSONValue {
        let image = cluster.image
        let (total, shown) = await worker.run {
            let topics = image.sortedTopics.filter {
                TopicTables(image).hasOrAwaitsTable($0)
                    && rights.may(.describe, on: .topic($0.name))
                    && page.matches($0.name)
            }
            return (topics.count, page.select(topics, sortedBy: \.name))
        }
        let found = await tables.reports.describe(shown, in: image)
        return await worker.run {
            .object(["total": .integer(total), "tables": .array(found.map { .object($0.summary) })])
        }
    }

    private func details(
        of name: String,
        _ rights: UndoRights
    ) async throws(ConsoleError) -> JSONValue {
        try rights.require(.describe, on: .topic(name))
        let image = cluster.image
        let topic = try Self.topic(name, in: image)
        guard let report = await tables.reports.describe([topic], in: image).first else {
            throw ConsoleError(404, "topic '\(name)' has no table; set its iceberg.mode")
        }
        let mayDelete =
            report.table != nil && rights.caller.readOnlyReason == nil
            && Self.deleting.allSatisfy { rights.may($0, on: .topic(name)) }
        return .object(report.details + [("may_delete", .bool(mayDelete))])
    }

    private static func topic(
        _ name: String,
        in image: MetadataImage
    ) throws(ConsoleError) -> MetadataImage.Topic {
        if let topic = image.topic(name) { return topic }
        let hint = "; give the topic's name, which has dots where its table's has _"
        throw ConsoleError(
            404,
            "there is no topic '\(name.prefix(256))'" + (name.contains("_") ? hint : "")
        )
    }

    // MARK: Deletion

    /// The deletion also unsets `iceberg.mode`.
    private static let deleting: [AclOperation] = [.delete, .alterConfigs]

    private func delete(
        _ parameters: ConsoleParameters,
        _ rights: UndoRights
    ) async throws(ConsoleError) -> JSONValue {
        let caller = rights.caller
        if let reason = caller.readOnlyReason { throw ConsoleError(403, reason) }
        let (name, isDryRun) = (try parameters.text("topic"), try parameters.flag("dry_run"))
        for operation in Self.deleting { try rights.require(operation, on: .topic(name)) }
        let image: MetadataImage
        do {
            image = try await cluster.metadata.linearizableImage()
        } catch {
            throw ConsoleError(503, error.message)
        }
        let topic = try Self.topic(name, in: image)
        guard let table = image.tables.live(of: topic.id) else {
            let remedy = topic.writesTable ? " yet; unset its iceberg.mode, or try again" : ""
            throw ConsoleError(404, "topic '\(name)' has no table\(remedy)")
        }
        var plan = Self.plan(deleting: table, of: topic)
        if isDryRun {
            plan.warnings = [await forecasts.forecast(for: .deleteTable(table)).sentence]
            return .object(plan.members(summary: plan.summary, isDryRun: true))
        }
        try await plan.carryOut(
            confirmedBy: parameters,
            for: caller.identity,
            request: caller.request,
            audit: audit
        ) { () throws(ConsoleError) in try await delete(table, for: caller) }
        var members = plan.members(summary: "Deleted the table of \(name).", isDryRun: false)
        let after = cluster.image
        if let act = after.undo.acts(of: topic.id).last(where: { $0.deletedTable == table.folder })
        {
            let summary = ActSummary(act, in: after)
            members.append(("undo", .string(summary.command)))
            members.append(("undo_until_ms", .integer(summary.expiry.rawValue)))
        }
        return .object(members)
    }

    private static func plan(
        deleting table: TopicTable,
        of topic: MetadataImage.Topic
    ) -> ChangePlan {
        let totals = table.progress.totals
        return ChangePlan(
            resource: "topic:\(topic.name)",
            summary: "Delete the table of \(topic.name) with all its rows.",
            details: [
                "\(counted(totals.rows, "row")) in \(counted(totals.files, "file")), "
                    + ByteSize.rounded(totals.bytes),
                "The topic keeps its records, and its iceberg.mode is unset",
                "A new table would get only the records that the topic still has",
            ],
            basis: "\(topic.id) \(table.folder)"
        )
    }

    private func delete(_ table: TopicTable, for caller: UndoCaller) async throws(ConsoleError) {
        let client = caller.isBoundByAcls ? caller.identity : nil
        do {
            try await tables.delete(table, by: caller.identity.principal, for: client)
        } catch {
            throw ConsoleError(code: error.code.rawValue, message: error.message)
                ?? ConsoleError(500, error.message)
        }
    }
}
