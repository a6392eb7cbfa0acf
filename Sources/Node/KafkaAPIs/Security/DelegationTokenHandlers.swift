import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import KafkaServer
import Platform
import RecordAPIs
import Security

/// CreateDelegationToken, for the client or for another owner (KIP-373).
struct CreateDelegationTokenHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...3

    let service: DelegationTokenService

    func handle(
        _ request: CreateDelegationTokenRequest,
        _ context: RequestContext
    ) async -> CreateDelegationTokenResponse? {
        let requester = context.identity.principal
        var response = CreateDelegationTokenResponse()
        (response.principalType, response.principalName) = (requester.type, requester.name)
        if let name = request.ownerPrincipalName, !name.isEmpty {
            (response.principalType, response.principalName) = (
                request.ownerPrincipalType ?? "", name
            )
        }
        if context.apiVersion >= 3 {
            response.tokenRequesterPrincipalType = requester.type
            response.tokenRequesterPrincipalName = requester.name
        }
        do {
            let (token, secret) = try await service.create(
                for: user(response.principalType, response.principalName),
                renewers: request.renewers.map { user($0.principalType, $0.principalName) },
                maxLifetime: Milliseconds(request.maxLifetimeMs),
                context
            )
            (response.tokenId, response.hmac) = (token.id.description, secret)
            response.issueTimestampMs = token.issuedAt.rawValue
            response.expiryTimestampMs = token.expiresAt.rawValue
            response.maxTimestampMs = token.maxExpiresAt.rawValue
        } catch {
            response.errorCode = report(error, to: context)
            (response.issueTimestampMs, response.expiryTimestampMs, response.maxTimestampMs) = (
                -1, -1, -1
            )
        }
        return response
    }
}

/// RenewDelegationToken.
struct RenewDelegationTokenHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...2

    let service: DelegationTokenService

    func handle(
        _ request: RenewDelegationTokenRequest,
        _ context: RequestContext
    ) async -> RenewDelegationTokenResponse? {
        var response = RenewDelegationTokenResponse()
        do {
            response.expiryTimestampMs = try await service.renew(
                request.hmac,
                by: Milliseconds(request.renewPeriodMs),
                context
            ).rawValue
        } catch {
            (response.errorCode, response.expiryTimestampMs) = (report(error, to: context), -1)
        }
        return response
    }
}

/// ExpireDelegationToken.
struct ExpireDelegationTokenHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...2

    let service: DelegationTokenService

    func handle(
        _ request: ExpireDelegationTokenRequest,
        _ context: RequestContext
    ) async -> ExpireDelegationTokenResponse? {
        var response = ExpireDelegationTokenResponse()
        do {
            response.expiryTimestampMs = try await service.expire(
                request.hmac,
                after: Milliseconds(request.expiryTimePeriodMs),
                context
            ).rawValue
        } catch {
            (response.errorCode, response.expiryTimestampMs) = (report(error, to: context), -1)
        }
        return response
    }
}

/// DescribeDelegationToken; as in Kafka, the response has the secrets.
struct DescribeDelegationTokenHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...3

    typealias Response = DescribeDelegationTokenResponse

    let service: DelegationTokenService

    func handle(
        _ request: DescribeDelegationTokenRequest,
        _ context: RequestContext
    ) async -> DescribeDelegationTokenResponse? {
        var response = Response()
        do {
            let owners = request.owners?.map { user($0.principalType, $0.principalName) }
            response.tokens = try await service.describe(naming: owners, context).map {
                Self.entry($0, version: context.apiVersion)
            }
        } catch {
            response.errorCode = error.code.rawValue
        }
        return response
    }

    private static func entry(
        _ issued: DelegationTokenService.Issued,
        version: Int16
    ) -> Response.DescribedDelegationToken {
        let token = issued.token
        var entry = Response.DescribedDelegationToken()
        (entry.tokenId, entry.hmac) = (token.id.description, issued.secret)
        (entry.principalType, entry.principalName) = (token.owner.type, token.owner.name)
        if version >= 3 {
            entry.tokenRequesterPrincipalType = token.requester.type
            entry.tokenRequesterPrincipalName = token.requester.name
        }
        (entry.issueTimestamp, entry.expiryTimestamp) = (
            token.issuedAt.rawValue, token.expiresAt.rawValue
        )
        entry.maxTimestamp = token.maxExpiresAt.rawValue
        entry.renewers = token.renewers.map { principal in
            var renewer = Response.DescribedDelegationTokenRenewer()
            (renewer.principalType, renewer.principalName) = (principal.type, principal.name)
            return renewer
        }
        return entry
    }
}

/// `nil` for another type than `User`: a token's login would make a user of that name.
private func user(_ type: String, _ name: String) -> Principal? {
    let user = Principal(user: name)
    return type == user.type ? user : nil
}

/// These responses have no message, so the log gets the reason.
private func report(_ error: MetadataError, to context: RequestContext) -> Int16 {
    context.client.report("a change of a delegation token has failed: \(error.message)", in: nil)
    return error.code.rawValue
}
