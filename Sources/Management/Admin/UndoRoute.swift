import Platform
import Security

/// The routes of undo.
///
/// `/admin` and the console's `/api/v1` serve the same ones, and differ only in who may call them.
/// The console lacks `forecast`, because its plans include it.
package enum UndoRoute: String, CaseIterable, Sendable {
    case list = "undo"
    case restore = "undo/restore"
    case purge = "undo/purge"
    case forecast = "undo/forecast"

    var adminPath: String { "/admin/" + rawValue }

    /// The names allowed in the query, or in the body of a POST.
    var parameterNames: [String] {
        let change = ["topic", "group", "act", "dry_run", "plan_id"]
        return switch self {
        case .list: ["topic", "group", "brief", "limit_rewinds", "search", "skip", "limit"]
        case .restore: change + ["as", "accept_missing", "replace", "keep_positions"]
        case .purge: change + ["search_bucket"]
        case .forecast: ["change", "names", "configuration"]
        }
    }
}

/// The node behind the routes of undo; it is called on an event loop.
///
/// It checks the ACLs of topics and groups, and writes the audit log.
package protocol UndoBackend: Sendable {
    func respond(
        to route: UndoRoute,
        _ parameters: ConsoleParameters,
        from caller: UndoCaller
    ) async throws(ConsoleError) -> JSONValue
}

package struct UndoCaller: Sendable {
    private let caller: AdminCaller
    /// The request's method and path, for the audit log.
    package let request: String
    /// Why the caller may change nothing here, whatever its ACLs.
    package let readOnlyReason: String?

    init(_ caller: AdminCaller, request: String) {
        (self.caller, self.request, readOnlyReason) = (caller, request, nil)
    }

    package init(_ caller: ConsoleCaller, request: String, readOnlyReason: String?) {
        (self.caller, self.request, self.readOnlyReason) = (caller.admin, request, readOnlyReason)
    }

    package var identity: ClientIdentity { caller.identity }

    /// False for the holder of the admin token.
    package var isBoundByAcls: Bool { caller.acls != nil }

    package func may(_ operation: AclOperation, on type: ResourceType, _ name: String) -> Bool {
        caller.acls?.allows(identity, operation, on: type, name) ?? true
    }
}
