import KafkaMessages
import KafkaServer
import NodeCore

/// A request that declares which permissions it needs; only such requests can have a handler.
///
/// The declarations are next to the handlers, and match Kafka's for each API.
package protocol AuthorizedRequest: KafkaRequest {
    /// Runs before the handler, for a client that is subject to ACLs.
    func authorize(_ access: Access, version: Int16) -> Authorization<Self>
    /// The closure that audits the handler's response; only an ``AdministrativeRequest`` has one.
    func auditor(_ access: Access) -> Authorization<Self>.Amendment?
}

/// A request that changes the cluster; its changes go to the audit log.
package protocol AdministrativeRequest: AuthorizedRequest {
    /// The attempted changes, with their outcomes from the handler's response.
    func changes(_ response: Response) -> [AdministrativeChange]
}

extension AdministrativeRequest {
    package func auditor(_ access: Access) -> Authorization<Self>.Amendment? {
        { response in for change in changes(response).distinct(by: \.self) { access.audit(change) }
        }
    }
}

/// The authorization decision on a request, made before its handler runs.
package enum Authorization<Request: KafkaRequest> {
    package typealias Amendment = @Sendable (inout Request.Response) -> Void

    case allowed
    /// The handler checks each item through ``RequestContext/access``, because the resources are
    /// known only while it runs.
    case checkedByHandler
    /// This response is sent, and the handler does not run.
    case refused(Request.Response)
    /// The connection is closed, for a request that has no response.
    case disconnected(ConnectionEnd, insteadOf: Request.Response)
    /// The handler gets this reduced request, and its response is amended to add the refused items
    /// or remove what the client may not see.
    case restricted(Request, Amendment)
}

extension AuthorizedRequest {
    package func auditor(_ access: Access) -> Authorization<Self>.Amendment? { nil }

    /// Returns the request for the handler; `nil` if it has been refused.
    ///
    /// This is the only place where requests are authorized and their changes audited.
    package func admit(_ context: RequestContext, _ reply: inout HandlerResponse<Self>) -> Self? {
        let access = context.access
        guard access.isAudited else { return self }
        switch access.isUnrestricted ? .allowed : authorize(access, version: context.apiVersion) {
        case .allowed, .checkedByHandler:
            reply.amendment = auditor(access)
            return self
        case .restricted(let rest, let amend):
            let audit = rest.auditor(access)
            reply.amendment = {
                audit?(&$0)
                amend(&$0)
            }
            return rest
        case .refused(let response): reply.send(response)
        case .disconnected(let end, let response): reply.close(end, insteadOf: response)
        }
        return nil
    }

    /// Allows the whole request, or refuses it with an empty response that `refuse` fills in.
    package func require(
        _ denial: Denial?,
        _ empty: @autoclosure () -> Response,
        else refuse: (inout Response, Denial) -> Void
    ) -> Authorization<Self> {
        guard let denial else { return .allowed }
        var response = empty()
        refuse(&response, denial)
        return .refused(response)
    }

    /// Removes the items for which `refusal` returns a result, and appends those results to the
    /// response.
    ///
    /// The handler does not run if no item is left. With `name`, a repeated item is refused once.
    package func restrict<Item, Result: Sendable>(
        _ items: WritableKeyPath<Self, [Item]>,
        _ empty: @autoclosure () -> Response,
        results: any WritableKeyPath<Response, [Result]> & Sendable,
        oncePer name: ((Item) -> String)? = nil,
        refusal: (Item) -> Result?
    ) -> Authorization<Self> {
        var refused: [Result] = []
        var refusedNames: Set<String> = []
        // Stays `nil`, and allocates nothing, while everything is allowed.
        var kept: [Item]?
        let all = self[keyPath: items]
        for (index, item) in all.enumerated() {
            guard let result = refusal(item) else {
                kept?.append(item)
                continue
            }
            if kept == nil { kept = Array(all[..<index]) }
            if let name, !refusedNames.insert(name(item)).inserted { continue }
            refused.append(result)
        }
        guard let kept else { return .allowed }
        guard !kept.isEmpty else {
            var response = empty()
            response[keyPath: results] = refused
            return .refused(response)
        }
        var request = self
        request[keyPath: items] = kept
        return .restricted(request) { [refused] in $0[keyPath: results] += refused }
    }
}

extension Authorization {
    /// Also amends the response of a request that reaches its handler.
    package func filtering(_ request: Request, _ filter: @escaping Amendment) -> Self {
        switch self {
        case .allowed, .checkedByHandler: .restricted(request, filter)
        case .refused, .disconnected: self
        case .restricted(let rest, let amend):
            .restricted(rest) {
                filter(&$0)
                amend(&$0)
            }
        }
    }
}
