import Bytes
import ClusterMetadata
import ControlPlane
import Cryptography
import KafkaProtocol
import KafkaServer
import KafkaWire
import NodeCore
import Platform
import Security
import ServerDefaults

/// Decides who may create, change and see which delegation token, by Kafka's rules and in their order.
struct DelegationTokenService {
    typealias Issued = (token: DelegationToken, secret: ByteSlice)

    /// Any user may ask for a token, so its hashes must not hold up the node's other workers.
    struct Hashing {
        let random: SecureRandom
        let worker: Worker
    }

    let store: SecurityStore
    let tokens: StoredTokens
    /// `nil` while tokens are turned off.
    let hashing: Hashing?

    /// A `nil` principal is of another type than `User`.
    func create(
        for owner: Principal?,
        renewers: [Principal?],
        maxLifetime: Milliseconds,
        _ context: RequestContext
    ) async throws(MetadataError) -> Issued {
        try admit(context)
        let requester = context.identity.principal
        if let owner, owner != requester,
            let denial = context.access.denial(of: .createTokens, on: .tokens(of: owner))
        {
            throw .init(denial.error, denial.message)
        }
        guard let owner, !renewers.contains(nil) else {
            throw .init(.invalidPrincipalType, "owners and renewers must be of the type User")
        }
        guard let key = tokens.key, let hashing else { throw Self.disabled }
        if let refusal = context.access.refusalOfDelegation() { throw refusal }
        // The other commands need a token, which proves the level.
        try await store.checkFeatureLevel(with: DelegationTokenCommand.refusal)
        let renewers = renewers.compactMap(\.self)
        let nameBytes = ([owner, requester] + renewers).reduce(0) { $0 + $1.description.utf8.count }
        guard nameBytes <= DelegationTokenTable.maxNameBytes else {
            throw .init(
                .policyViolation,
                "a token's principals have at most \(DelegationTokenTable.maxNameBytes) bytes"
                    + " together; name fewer renewers"
            )
        }
        let (id, keys) = await hashing.worker.run { key.makeKeys(hashing.random) }
        let now = tokens.issueTime
        let end = Self.time(after: maxLifetime, atMost: tokens.options.maxLifetime, from: now)
        let token = DelegationToken(
            id: id,
            owner: owner,
            requester: requester,
            renewers: renewers,
            issuedAt: now,
            expiresAt: min(end, Self.time(after: 0, atMost: tokens.options.renewPeriod, from: now)),
            maxExpiresAt: end,
            keys: keys
        )
        guard !token.hasExpired(at: tokens.now - ClusterClock.precision) else {
            throw .init(
                .unknownServerError,
                "this node's clock is so far ahead of the cluster's time that it would refuse the new"
                    + " token; see `chronik cluster health`"
            )
        }
        let command = DelegationTokenCommand.create(
            token,
            byStoredUser: context.client.credential == .storedUser
        )
        try await commit(command, of: id, "create for \(owner)", context)
        return (token, ByteSlice(key.secret(of: token)))
    }

    /// Returns the new expiry.
    func renew(
        _ secret: ByteSlice,
        by period: Milliseconds,
        _ context: RequestContext
    ) async throws(MetadataError) -> ClusterTime {
        let token = try await find(secret, context)
        try requireValid(token)
        try requireRenewer(of: token, context)
        if token.owner == context.identity.principal,
            let refusal = context.access.refusalOfDelegation()
        {
            throw refusal
        }
        let end = Self.time(
            after: period,
            atMost: tokens.options.renewPeriod,
            from: tokens.issueTime
        )
        return try await setExpiry(of: token, to: end, context)
    }

    /// Returns the new expiry, which is never a later one; a negative period removes the token.
    func expire(
        _ secret: ByteSlice,
        after period: Milliseconds,
        _ context: RequestContext
    ) async throws(MetadataError) -> ClusterTime {
        let token = try await find(secret, context)
        // Kafka has no way to revoke another's token that has leaked.
        let isSuperUser = store.metadata.authorizer.enforcesAcls && context.access.isUnrestricted
        if !isSuperUser { try requireRenewer(of: token, context) }
        let now = tokens.issueTime
        guard period < 0 else {
            try requireValid(token)
            let end = min(Self.time(after: 0, atMost: period, from: now), token.expiresAt)
            return try await setExpiry(of: token, to: end, context)
        }
        try await commit(.remove(token.id), of: token.id, "remove", context)
        return now
    }

    /// The valid tokens that the client may see, and that name one of `principals` if there is a list.
    func describe(
        naming principals: [Principal?]?,
        _ context: RequestContext
    ) async throws(MetadataError) -> [Issued] {
        try admit(context)
        guard let key = tokens.key else { throw Self.disabled }
        let (caller, access, now) = (context.identity.principal, context.access, tokens.now)
        return await store.read { image in
            let wanted = principals.map(Set.init)
            return image.delegationTokens.all { token in
                guard key.hasMade(token), !token.hasExpired(at: now),
                    token.principals.contains(where: { wanted?.contains($0) ?? true })
                else { return false }
                return token.principals.contains(caller)
                    || access.allows(.describe, on: .delegationToken(token.id.description))
                    || access.allows(.describeTokens, on: .tokens(of: token.owner))
            }
            .map { ($0, ByteSlice(key.secret(of: $0))) }
        }
    }

    // MARK: Steps

    private static let disabled = MetadataError(
        .delegationTokenAuthDisabled,
        "delegation tokens are turned off; give all nodes the same delegation.token.secret.key"
    )

    /// A token that could make or renew tokens would never end.
    private func admit(_ context: RequestContext) throws(MetadataError) {
        guard context.identity.principal != .anonymous,
            context.client.credential != .delegationToken
        else { throw .init(.delegationTokenRequestNotAllowed, "log in, and not with a token") }
    }

    private func find(
        _ secret: ByteSlice,
        _ context: RequestContext
    ) async throws(MetadataError) -> DelegationToken {
        try admit(context)
        guard let key = tokens.key else { throw Self.disabled }
        let image = try await store.currentImage()
        guard let token = key.token(withSecret: secret, in: image.delegationTokens) else {
            throw .init(.delegationTokenNotFound, "there is no such token")
        }
        return token
    }

    private func requireValid(_ token: DelegationToken) throws(MetadataError) {
        guard token.hasExpired(at: tokens.now) else { return }
        throw .init(.delegationTokenExpired, "the token has expired")
    }

    private func requireRenewer(
        of token: DelegationToken,
        _ context: RequestContext
    ) throws(MetadataError) {
        guard ([token.owner] + token.renewers).contains(context.identity.principal) else {
            throw .init(.delegationTokenOwnerMismatch, "only the owner and the renewers may")
        }
    }

    private func setExpiry(
        of token: DelegationToken,
        to wanted: ClusterTime,
        _ context: RequestContext
    ) async throws(MetadataError) -> ClusterTime {
        let end = min(wanted, token.maxExpiresAt)
        let change = "set the expiry to \(UTCText.iso8601(milliseconds: end.rawValue))"
        try await commit(.setExpiry(token.id, end, now: tokens.now), of: token.id, change, context)
        return end
    }

    private func commit(
        _ command: DelegationTokenCommand,
        of id: KafkaUUID,
        _ change: String,
        _ context: RequestContext
    ) async throws(MetadataError) {
        var code = ErrorCode.none
        defer { context.access.audit(.init("delegation-token:\(id)", change, code: code.rawValue)) }
        do throws(MetadataError) {
            let result = try await store.metadata.write(
                MetadataCommand(.delegationToken(command)),
                for: context.identity
            )
            guard result == .outcomes([.done]) else { throw result.failure }
        } catch {
            code = error.code
            throw error
        }
    }

    /// A period that is not positive stands for the limit.
    private static func time(
        after period: Milliseconds,
        atMost limit: Milliseconds,
        from now: ClusterTime
    ) -> ClusterTime {
        let (sum, overflows) = now.rawValue.addingReportingOverflow(
            (period > 0 ? min(period, limit) : limit).rawValue
        )
        return overflows ? .max : ClusterTime(sum)
    }
}
