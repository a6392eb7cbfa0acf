import Admin
import KafkaMessages
import KafkaProtocol
import Platform

/// Ends a delegation token now.
///
/// The caller names it by its id; the secret that Kafka's request needs never leaves the node.
struct TokenExpiry: ConsoleChange {
    private static let unknown = ConsoleError(404, "no valid token that you may see has this id")

    private let token: TokenPage.Token
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let (id, page) = (try parameters.text("id", maxBytes: 256), TokenPage(client: client))
        guard let token = try await page.visibleTokens()?.first(where: { $0.tokenId == id }) else {
            throw Self.unknown
        }
        guard page.rightToExpire(token) else {
            throw ConsoleError(403, "only its owner, its renewers and super users may expire it")
        }
        self.token = token
        plan = ChangePlan(
            resource: "delegation-token:\(id)",
            summary: "Expire the token \(id) of \(token.owner.wireText).",
            warnings: ["Its sessions end, and nobody can log in with it. This cannot be undone."],
            basis: ""
        )
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        var request = ExpireDelegationTokenRequest()
        (request.hmac, request.expiryTimePeriodMs) = (token.hmac, -1)
        let code = try await client.send(request, version: 2).errorCode
        if code == ErrorCode.delegationTokenNotFound.rawValue { throw Self.unknown }
        try ConsoleError.check(code)
        return "Expired the token \(token.tokenId)."
    }
}
