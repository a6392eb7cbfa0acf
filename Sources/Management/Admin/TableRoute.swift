import Platform

/// The routes of Iceberg tables, which `/admin` and the console's `/api/v1` both serve.
package enum TableRoute: String, CaseIterable, Sendable {
    case list = "tables"
    case details = "table"
    case delete = "table/delete"

    /// The names allowed in the query, or in the body of a POST.
    var parameterNames: [String] {
        switch self {
        case .list: ["search", "skip", "limit"]
        case .details: ["topic"]
        case .delete: ["topic", "dry_run", "plan_id"]
        }
    }
}

/// The node behind the routes of tables; it is called on an event loop.
///
/// It checks the ACLs of topics, and writes the audit log.
package protocol TableBackend: Sendable {
    func respond(
        to route: TableRoute,
        _ parameters: ConsoleParameters,
        from caller: UndoCaller
    ) async throws(ConsoleError) -> JSONValue
}
