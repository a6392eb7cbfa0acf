import Arguments
import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Security

enum TokenCreate: Command {
    static let owner = Option("--owner", .user, "The user that the token logs in as [you].")
    static let renewer = Option("--renewer", .user, "A user who may renew it too; repeatable.")
    static let lifetime = Option(
        "--max-lifetime",
        .period,
        "No renewal reaches beyond this [delegation.token.max.lifetime.ms]."
    )
    static let spec = CommandSpec(
        "create",
        "Creates a delegation token, and prints its secret.",
        parameters: [owner, renewer, lifetime]
    )

    static func run(_ context: CommandContext) async throws {
        var request = CreateDelegationTokenRequest()
        if let owner = context.arguments[owner] {
            (request.ownerPrincipalType, request.ownerPrincipalName) = (owner.type, owner.name)
        }
        request.renewers = context.arguments.all(renewer).map { principal in
            var entry = CreateDelegationTokenRequest.CreatableRenewers()
            (entry.principalType, entry.principalName) = (principal.type, principal.name)
            return entry
        }
        request.maxLifetimeMs = context.arguments[lifetime]?.rawValue ?? -1
        let token = try await context.connect().send(request)
        try checkDelegation(token.errorCode, "creating a token")
        context.output.print(
            Details([
                "id": .name(token.tokenId),
                "secret": .text(Base64.standard.encode(token.hmac.array)),
                "owner": .principal(token.principalType, token.principalName),
                "expires": .time(milliseconds: token.expiryTimestampMs),
                "renewable_until": .time(milliseconds: token.maxTimestampMs),
            ])
        )
    }
}

enum TokenList: Command {
    static let spec = CommandSpec(
        "list",
        "Lists the valid tokens that you may see, without secrets."
    )

    static func run(_ context: CommandContext) async throws {
        context.output.print(Table(tokens: try await context.connect().delegationTokens()))
    }
}

enum TokenRenew: Command {
    static let id = Positional(.wireName("ID"), "The token.")
    static let period = Option(
        "--for",
        .period,
        "From now on [delegation.token.expiry.time.ms, which is also the limit]."
    )
    static let spec = CommandSpec(
        "renew",
        "Renews a token, as its owner or one of its renewers.",
        parameters: [id, period]
    )

    static func run(_ context: CommandContext) async throws {
        let cluster = try await context.connect()
        let token = try await cluster.delegationToken(context.arguments[id])
        var request = RenewDelegationTokenRequest()
        (request.hmac, request.renewPeriodMs) = (
            token.hmac, context.arguments[period]?.rawValue ?? -1
        )
        let response = try await cluster.send(request)
        try checkDelegation(response.errorCode, "renewing the token")
        context.output.print(expiry(of: token, at: response.expiryTimestampMs))
    }
}

enum TokenExpire: Command {
    static let period = Option("--in", .period, "Let it expire after this time [now].")
    static let spec = CommandSpec(
        "expire",
        "Ends a token and its sessions, as its owner, one of its renewers or a super user.",
        parameters: [TokenRenew.id, period] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let cluster = try await context.connect()
        let token = try await cluster.delegationToken(context.arguments[TokenRenew.id])
        let period = context.arguments[period]
        let time =
            period.map { "in \(TimeUnit.milliseconds.text(Int($0.rawValue))) at the latest" }
            ?? "now"
        let owner = Cell.principal(token.principalType, token.principalName).text
        let (issued, end) = (
            UTCText.iso8601(milliseconds: token.issueTimestamp),
            UTCText.iso8601(milliseconds: token.expiryTimestamp)
        )
        let plan = Plan("End this token and its sessions \(time).", steps: Table(tokens: [token]))
            .worded(as: [
                "End token \(token.tokenId.wireText) and its sessions \(time).",
                listItem(
                    "It logs in as \(owner), was issued at \(issued), and would expire at \(end)"
                ),
            ])
        guard try await plan.confirm(context) else { return }
        var request = ExpireDelegationTokenRequest()
        (request.hmac, request.expiryTimePeriodMs) = (token.hmac, period?.rawValue ?? -1)
        let response = try await cluster.send(request)
        try ClientError.check(response.errorCode, "expiring the token")
        context.output.print(expiry(of: token, at: response.expiryTimestampMs))
    }
}

private typealias DescribedToken = DescribeDelegationTokenResponse.DescribedDelegationToken

/// The result of a change of a token's expiry.
private func expiry(of token: DescribedToken, at milliseconds: Int64) -> Rendered {
    let time = Cell.time(milliseconds: milliseconds)
    return Rendered(
        lines: ["Token \(token.tokenId.wireText) is valid until \(time.text)."],
        json: Details(["id": .name(token.tokenId), "expires": time]).json
    )
}

extension ClusterClient {
    fileprivate func delegationTokens() async throws(ClientError) -> [DescribedToken] {
        var request = DescribeDelegationTokenRequest()
        request.owners = nil
        let response = try await send(request)
        try ClientError.check(response.errorCode, "tokens")
        return response.tokens
    }

    /// The requests name a token by its secret, which must not be on a command line.
    fileprivate func delegationToken(_ id: String) async throws -> DescribedToken {
        guard let token = try await delegationTokens().first(where: { $0.tokenId == id }) else {
            throw CommandError(
                "no valid token that you may see has this id",
                remedy: "see `chronik token list`"
            )
        }
        return token
    }
}

extension Table {
    fileprivate init(tokens: [DescribedToken]) {
        self.init(["id", "owner", "requester", "renewers", "issued", "expires", "renewable_until"])
        for token in tokens {
            append([
                .name(token.tokenId), .principal(token.principalType, token.principalName),
                .principal(token.tokenRequesterPrincipalType, token.tokenRequesterPrincipalName),
                .list(token.renewers.map { .principal($0.principalType, $0.principalName) }),
                .time(milliseconds: token.issueTimestamp),
                .time(milliseconds: token.expiryTimestamp),
                .time(milliseconds: token.maxTimestamp),
            ])
        }
    }
}

extension Cell {
    /// Old brokers do not report the requester.
    fileprivate static func principal(_ type: String, _ name: String) -> Cell {
        type.isEmpty ? .none : .name("\(type):\(name)")
    }
}

extension ValueKind<Milliseconds> {
    fileprivate static let period = duration(1...315_360_000_000)
}

/// Kafka's responses have no message, and this error has two causes.
private func checkDelegation(_ code: Int16, _ action: String) throws {
    guard code == ErrorCode.delegationTokenAuthorizationFailed.rawValue else {
        return try ClientError.check(code, action)
    }
    throw CommandError(
        "\(action): DELEGATION_TOKEN_AUTHORIZATION_FAILED",
        remedy:
            "another owner's token needs an ACL for CreateTokens, and a login gets none while an"
            + " ACL denies something to one of its groups; see `chronik acl list`",
        exitCode: .denied
    )
}
