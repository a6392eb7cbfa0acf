import Admin
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security

/// The console's list of delegation tokens, which never has their secrets.
struct TokenPage {
    typealias Token = DescribeDelegationTokenResponse.DescribedDelegationToken

    let client: ConsoleContext

    func list(_ page: ConsolePage) async throws(ConsoleError) -> JSONValue {
        let visible = try await visibleTokens()
        let (mayWrite, mayExpire) = (client.readOnlyReason == nil, rightToExpire)
        return await client.worker.run {
            let tokens = (visible ?? []).filter {
                ([$0.tokenId, $0.owner, $0.requester] + $0.renewerNames)
                    .contains(where: page.matches)
            }
            let rows = page.select(tokens, sortedBy: \.issueTimestamp).map { token in
                JSONValue.object([
                    "id": .wire(token.tokenId), "owner": .wire(token.owner),
                    "requester": .wire(token.requester),
                    "renewers": .array(token.renewerNames.map(JSONValue.wire)),
                    "issued_ms": .integer(token.issueTimestamp),
                    "expires_ms": .integer(token.expiryTimestamp),
                    "renewable_until_ms": .integer(token.maxTimestamp),
                    "may_expire": .bool(mayWrite && mayExpire(token)),
                ])
            }
            return .object([
                "enabled": .bool(visible != nil), "total": .integer(tokens.count),
                "tokens": .array(rows),
            ])
        }
    }

    /// The valid tokens that the caller may describe; `nil` while tokens are turned off.
    func visibleTokens() async throws(ConsoleError) -> [Token]? {
        var request = DescribeDelegationTokenRequest()
        request.owners = nil
        let response = try await client.send(request, version: 3)
        switch ErrorCode(rawValue: response.errorCode) {
        case .delegationTokenAuthDisabled: return nil
        case .delegationTokenRequestNotAllowed:
            throw ConsoleError(403, "delegation tokens need a login; log in as a user")
        default: try ConsoleError.check(response.errorCode)
        }
        return response.tokens
    }

    /// Predicts the decision of ExpireDelegationToken, which has no dry run.
    var rightToExpire: @Sendable (Token) -> Bool {
        let caller = client.caller.identity.principal.description
        let isSuperUser =
            client.sources.accessControl.authorizer.enforcesAcls
            && client.access(.expireDelegationToken).isUnrestricted
        return { isSuperUser || $0.owner == caller || $0.renewerNames.contains(caller) }
    }
}

extension TokenPage.Token {
    var owner: String { "\(principalType):\(principalName)" }
    var requester: String { "\(tokenRequesterPrincipalType):\(tokenRequesterPrincipalName)" }
    var renewerNames: [String] { renewers.map { "\($0.principalType):\($0.principalName)" } }
}
