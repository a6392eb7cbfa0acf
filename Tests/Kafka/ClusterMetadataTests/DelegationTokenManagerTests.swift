import Bytes
import KafkaProtocol
import KafkaWire
import Platform
import Security
import TestSupport
import Testing

@testable import ClusterMetadata

struct DelegationTokenManagerTests {
    static func token(
        _ number: Int,
        of owner: String,
        at time: ClusterTime = 0
    ) -> DelegationToken {
        DelegationToken(
            id: KafkaUUID(high: 1, low: UInt64(number)),
            owner: Principal(user: owner),
            requester: Principal(user: "requester"),
            renewers: [],
            issuedAt: time,
            expiresAt: time + 10,
            maxExpiresAt: time + 20,
            keys: .init(keyID: [1], seed: [77, 77], credentials: [])
        )
    }

    private func controller(with tokens: [DelegationToken]) -> MetadataController {
        var image = MetadataImage()
        image.replay(.featureLevel(.level5))
        for token in tokens { image.replay(.delegationToken(.token(token))) }
        return MetadataController(settings: .init(nodeID: 1), committed: image)
    }

    private func create(
        _ token: DelegationToken,
        byStoredUser: Bool = false,
        at time: ClusterTime = 0,
        with controller: inout MetadataController
    ) -> ErrorCode {
        let command = MetadataCommand(.delegationToken(.create(token, byStoredUser: byStoredUser)))
        guard case .refused(let outcome) = controller.handle(command, at: time).result else {
            return .none
        }
        return outcome.code
    }

    @Test func `an owner and a cluster have limits, towards which expired tokens do not count`() {
        let (all, ofOwner) = (DelegationTokenTable.maxCount, DelegationTokenTable.maxPerOwner)
        var controller = controller(
            with: (0..<all - 1).map { Self.token($0, of: "user \($0 / ofOwner)") }
        )
        expectEqual(create(Self.token(all, of: "user 0"), with: &controller), .policyViolation)
        // The second is a retry.
        for _ in 1...2 { expectEqual(create(Self.token(all, of: "new"), with: &controller), .none) }
        // The clock of only one node says that the others have expired.
        let later = Self.token(all + 1, of: "user 1", at: 10)
        expectEqual(create(later, at: 9, with: &controller), .policyViolation)
        expectEqual(create(later, at: 10, with: &controller), .none)
        expectEqual(controller.decided.delegationTokens.all(), [later])
    }

    @Test func `a user who was deleted during the request gets no token`() {
        var controller = controller(with: [])
        let code = create(Self.token(1, of: "a"), byStoredUser: true, with: &controller)
        expectEqual(code, .delegationTokenRequestNotAllowed)
    }

    @Test func `a retry of an expiry succeeds, and a late renewal revives nothing`() {
        let token = Self.token(1, of: "a")
        var controller = controller(with: [token])
        func setExpiry(_ end: ClusterTime, now: ClusterTime, at time: ClusterTime) -> Bool {
            let command = MetadataCommand(.delegationToken(.setExpiry(token.id, end, now: now)))
            return controller.handle(command, at: time).result == .outcomes([.done])
        }
        expectTrue(setExpiry(5, now: 5, at: 5))
        expectTrue(setExpiry(5, now: 5, at: 6))
        expectTrue(!setExpiry(14, now: 4, at: 7))
    }

    @Test func `the bootstrap user does not inherit the tokens of its name`() {
        let tokens = [Self.token(1, of: "admin"), Self.token(2, of: "other")]
        var image = controller(with: tokens).decided
        image.replay(.security(.bootstrapMark(user: "admin", isSuperUser: true)))
        expectEqual(image.delegationTokens.all(), [tokens[1]])
        expectTrue(image.security.hasCredentials)
    }

    @Test func `a snapshot has the tokens, and neither a recovery point nor a text has their keys`()
        throws
    {
        let tokens = [Self.token(2, of: "a"), Self.token(1, of: "b", at: 1)]
        let image = controller(with: tokens).decided
        let snapshot = MetadataRecord.snapshot(of: image, at: .init(offset: 1, term: 1))
        try expectEqual(MetadataImage(log: snapshot).delegationTokens.all(), tokens)
        expectEqual(image.withoutUsers.delegationTokens.count, 0)
        expectTrue(!"\(MetadataRecord.delegationToken(.token(tokens[0])))".contains("77"))
    }
}
