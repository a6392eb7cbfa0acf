import Bytes
import KafkaWire
import Platform
import Security

/// A secret with which a job logs in as the token's owner, for a limited time (KIP-48).
///
/// The metadata does not hold the secret.
package struct DelegationToken: Equatable, Sendable, BinaryCodable {
    /// What a node needs to check the secret, and with its key to compute it again.
    package struct Keys: Equatable, Sendable, BinaryCodable, CustomStringConvertible {
        /// Identifies the `delegation.token.secret.key` that the secret was made with.
        package let keyID: [UInt8]
        /// Random, and never shown, so that the holder of a token cannot guess that key offline.
        package let seed: [UInt8]
        /// One per mechanism.
        package let credentials: [ScramCredential]

        package init(keyID: [UInt8], seed: [UInt8], credentials: [ScramCredential]) {
            self.keyID = keyID
            self.seed = seed
            self.credentials = credentials
        }

        package static let layout = Layout(Self.init, \.keyID, \.seed, \.credentials)

        package var description: String { "[hidden]" }
    }

    package let id: KafkaUUID
    package let owner: Principal
    package let requester: Principal
    package let renewers: [Principal]
    package let issuedAt: ClusterTime
    package internal(set) var expiresAt: ClusterTime
    /// No renewal reaches beyond it.
    package let maxExpiresAt: ClusterTime
    package let keys: Keys

    package init(
        id: KafkaUUID,
        owner: Principal,
        requester: Principal,
        renewers: [Principal],
        issuedAt: ClusterTime,
        expiresAt: ClusterTime,
        maxExpiresAt: ClusterTime,
        keys: Keys
    ) {
        self.id = id
        self.owner = owner
        self.requester = requester
        self.renewers = renewers
        self.issuedAt = issuedAt
        self.expiresAt = expiresAt
        self.maxExpiresAt = maxExpiresAt
        self.keys = keys
    }

    package static let layout = Layout(
        Self.init,
        \.id,
        \.owner,
        \.requester,
        \.renewers,
        \.issuedAt,
        \.expiresAt,
        \.maxExpiresAt,
        \.keys
    )

    /// Those who may see it without an ACL.
    package var principals: [Principal] { [owner, requester] + renewers }

    package func hasExpired(at time: ClusterTime) -> Bool { expiresAt <= time }
}

/// One change of the delegation tokens; it needs ``FeatureLevel/level5``.
package enum DelegationTokenRecord: Equatable, Sendable, BinaryCodable {
    case token(DelegationToken)
    case remove(KafkaUUID)

    package static let layout = Layout<Self>(cases: [
        Case(1, Self.token) { if case .token(let token) = $0 { token } else { nil } },
        Case(2, Self.remove) { if case .remove(let id) = $0 { id } else { nil } },
    ])
}

/// The delegation tokens of a cluster; an expired one stays until the next is created.
package struct DelegationTokenTable: Sendable {
    package static let maxCount = 10_000
    /// One user cannot take all, and the health warns before one is refused.
    package static let maxPerOwner = 8_000
    /// The limit for a token's principals together, which bounds the size of a snapshot.
    package static let maxNameBytes = 2_048

    private var tokens = PersistentMap<KafkaUUID, DelegationToken>()

    package var count: Int { tokens.count }

    package subscript(id: KafkaUUID) -> DelegationToken? { tokens[id] }

    /// The oldest first, in the same order on every node.
    package func all(
        where isIncluded: (DelegationToken) -> Bool = { _ in true }
    ) -> [DelegationToken] {
        var found: [DelegationToken] = []
        tokens.forEach { _, token in if isIncluded(token) { found.append(token) } }
        return found.sorted {
            ($0.issuedAt, $0.id.high, $0.id.low) < ($1.issuedAt, $1.id.high, $1.id.low)
        }
    }

    package func count(
        validAt time: ClusterTime,
        where isIncluded: (DelegationToken) -> Bool = { _ in true }
    ) -> Int {
        var count = 0
        tokens.forEach { _, token in
            if !token.hasExpired(at: time) && isIncluded(token) { count += 1 }
        }
        return count
    }

    mutating func replay(_ record: DelegationTokenRecord) {
        switch record {
        case .token(let token): tokens[token.id] = token
        case .remove(let id): tokens[id] = nil
        }
    }

    /// A deleted user must not go on with a token, whether it is that user's own or another's.
    mutating func removeAll(of user: Principal) {
        for token in all(where: { $0.owner == user || $0.requester == user }) {
            tokens[token.id] = nil
        }
    }
}
