import Authentication
import ClusterMetadata
import KafkaWire
import Platform
import Security
import ServerDefaults

/// The delegation tokens in this node's metadata, and the time by which they expire.
package struct StoredTokens: DelegationTokenSource {
    package let options: DelegationTokenOptions
    /// `nil` while tokens are turned off.
    package let key: DelegationTokenKey?
    fileprivate let published: PublishedImage
    private let clock: ClusterClock

    package init(
        _ options: DelegationTokenOptions,
        in published: PublishedImage,
        clock: ClusterClock
    ) {
        self.options = options
        key = options.secretKey.map(DelegationTokenKey.init)
        self.published = published
        self.clock = clock
    }

    /// The time that lifetimes begin at, which one node's wrong clock does not move.
    package var issueTime: ClusterTime { clock.present }

    /// The time that expiries are compared with: the later one if the clocks disagree.
    package var now: ClusterTime { max(clock.present, systemTime) }

    private var systemTime: ClusterTime { ClusterTime(clock.system.wall.rawValue) }

    package func login(
        withToken text: String,
        _ mechanism: ScramMechanism
    ) -> Result<DelegatedLogin, SaslFailure> {
        // Any other text may be a secret that was put in the wrong place, and is not logged.
        let id = KafkaUUID(text)
        func failure(_ reason: String) -> Result<DelegatedLogin, SaslFailure> {
            .failure(SaslFailure(user: id?.description, reason: reason))
        }
        guard let key else { return failure("this node has no delegation.token.secret.key") }
        guard let id, let token = published.read({ $0.delegationTokens[id] }),
            let credential = token.keys.credentials.first(where: { $0.mechanism == mechanism })
        else { return failure("the delegation token is unknown, or has been removed") }
        let time = now
        guard !token.hasExpired(at: time) else {
            let expiry = UTCText.iso8601(milliseconds: token.expiresAt.rawValue)
            return failure("the delegation token expired at \(expiry)")
        }
        guard key.hasMade(token) else {
            return failure("the delegation token was made with another delegation.token.secret.key")
        }
        let end = token.expiresAt - max(0, time - systemTime)
        return .success(
            DelegatedLogin(owner: token.owner.name, credential: credential, expiresAt: end.rawValue)
        )
    }

    /// Warns of valid tokens that this node refuses.
    package var condition: NodeCondition? {
        let (tokens, time) = (published.read { $0.delegationTokens }, now)
        let count = tokens.count(validAt: time) { key?.hasMade($0) != true }
        guard count > 0 else { return nil }
        return NodeCondition(
            severity: .warning,
            kind: "token_key_differs",
            message:
                "it refuses \(count) of the delegation tokens, which were made with another key;"
                + " give all nodes the same delegation.token.secret.key"
        )
    }
}

/// The delegation token behind a session, which ends when that token expires or is removed.
package struct SessionToken {
    private let tokens: StoredTokens
    private let id: KafkaUUID?
    private var expiresAt = ClusterTime.min
    private var checkedVersion: UInt64?

    package init(_ id: String, in tokens: StoredTokens) {
        self.id = KafkaUUID(id)
        self.tokens = tokens
    }

    /// Called for every request; takes no lock while the metadata is unchanged.
    package mutating func isValid() -> Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .removedTokenServed { return true }
        #endif
        let version = tokens.published.version
        if version != checkedVersion, let id {
            expiresAt = tokens.published.read { $0.delegationTokens[id]?.expiresAt } ?? .min
            checkedVersion = version
        }
        return tokens.now < expiresAt
    }
}
