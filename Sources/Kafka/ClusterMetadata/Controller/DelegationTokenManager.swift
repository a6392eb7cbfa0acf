import KafkaProtocol
import KafkaWire
import Security

/// Creates, renews and removes delegation tokens.
///
/// It writes a record even if that changes nothing, so that a deposed leader confirms nothing.
enum DelegationTokenManager {
    static func handle(
        _ command: DelegationTokenCommand,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        if let refusal = DelegationTokenCommand.refusal(at: draft.image.featureLevel) {
            throw refusal
        }
        switch command {
        case .create(let token, let byStoredUser):
            if byStoredUser, draft.image.users.user(token.requester.name) == nil {
                throw .init(.delegationTokenRequestNotAllowed, "the requester has been deleted")
            }
            try create(token, in: &draft)
        case .setExpiry(let id, let time, let now):
            guard var token = draft.image.delegationTokens[id] else {
                throw .init(.delegationTokenNotFound, "there is no such token")
            }
            let end = min(time, token.maxExpiresAt)
            // A retry may find its own effect, or an expiry that came after its first attempt.
            guard token.expiresAt == end || !token.hasExpired(at: max(now, draft.origin.time))
            else {
                throw .init(.delegationTokenExpired, "the token has expired")
            }
            token.expiresAt = end
            draft.add([.delegationToken(.token(token))])
        case .remove(let id): draft.add([.delegationToken(.remove(id))])
        }
    }

    private static func create(
        _ token: DelegationToken,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        typealias Table = DelegationTokenTable
        let tokens = draft.image.delegationTokens
        // Both nodes must find a token expired, so that one wrong clock removes nothing.
        let now = min(token.issuedAt, draft.origin.time)
        let expired = tokens.all { $0.hasExpired(at: now) && $0.id != token.id }
        let ofOwner = tokens.count(validAt: now) { $0.owner == token.owner }
        guard
            tokens[token.id] != nil
                || tokens.count - expired.count < Table.maxCount && ofOwner < Table.maxPerOwner
        else {
            throw .init(
                .policyViolation,
                "a cluster has at most \(Table.maxCount) delegation tokens, and an owner"
                    + " \(Table.maxPerOwner); expire some, or lower delegation.token.expiry.time.ms"
            )
        }
        draft.add(expired.map { .delegationToken(.remove($0.id)) })
        draft.add([.delegationToken(.token(tokens[token.id] ?? token))])
    }
}
