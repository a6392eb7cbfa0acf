import KafkaMessages
import KafkaServer
import NodeCore

/// A request that declares which permissions it needs; no other can have a handler.
///
/// The declarations are beside the handlers, and follow Kafka's API by API.
package protocol AuthorizedRequest: KafkaRequest {
    /// Runs before the handler, for a client that is subject to ACLs.
    func authorize(_ access: Access, version: Int16) -> Authorization<Self>
    /// What audits the handler's response; only an ``AdministrativeRequest`` has it.
    func auditor(_ access: Access) -> Authorization<Self>.Amendment?
}

/// A request that changes the cluster; its changes go to the audit log.
package protocol AdministrativeRequest: AuthorizedRequest {
    /// What was attempted, with the outcomes in the handler's response.
    func changes(_ response: Response) -> [AdministrativeChange]
}

extension AdministrativeRequest {
    package func auditor(_ access: Access) -> Authorization<Self>.Amendment? {
        { response in for change in changes(response).distinct(by: \.self) { access.audit(change) }
        }
    }
}

/// What becomes of a request before its handler sees it.
package enum Authorization<Request: KafkaRequest> {
    package typealias Amendment = @Sendable (inout Request.Response) -> Void

    case allowed
    /// The handler checks each item through ``RequestContext/access``, because which resources
    /// they are shows only while it runs.
    case checkedByHandler
    /// Answered without the handler.
    case refused(Request.Response)
    /// The connection is closed, for a request that has no response.
    case disconnected(ConnectionEnd)
    /// The handler gets this request instead, and its response is amended: with the refused items,
    /// or by taking out what the client may not see.
    case restricted(Request, Amendment)
}

extension AuthorizedRequest {
    package func auditor(_ access: Access) -> Authorization<Self>.Amendment? { nil }

    /// The request for the handler; `nil` if it is answered already.
    ///
    /// The one place where requests are authorized and their changes audited.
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
        case .refused(let response): reply.give(response)
        case .disconnected(let end): reply.close(end)
        }
        return nil
    }

    /// Allows the whole request, or answers it with what `refuse` makes of an empty response.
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

    /// Takes out the items for which `refusal` has a result, and appends those to the response.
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
