import Bytes
import Cryptography
import FuzzDriver
import KafkaWire
import Platform
import Security

@testable import ClusterMetadata
@testable import NodeCore

/// A token's secret as a client sends it, and a token's command as another node does.
enum DelegationTokenInputs {
    /// The first byte of an input for this target.
    static let kind: UInt8 = 216

    private static let key = DelegationTokenKey(KeyPassword("key"))
    private static let token: DelegationToken = {
        let ((id, keys), user) = (key.makeKeys(SecureRandom(key: [1])), Principal(user: "u"))
        return DelegationToken(
            id: id,
            owner: user,
            requester: user,
            renewers: [user],
            issuedAt: 1,
            expiresAt: 2,
            maxExpiresAt: 3,
            keys: keys
        )
    }()

    static func check(_ payload: ByteSlice) {
        var image = MetadataImage()
        image.replay(.featureLevel(.level5))
        image.replay(.delegationToken(.token(token)))
        let isFound = key.token(withSecret: payload, in: image.delegationTokens) != nil
        require(isFound == (payload.array == key.secret(of: token)), "found is \(isFound)")

        guard let command = try? DelegationTokenCommand(decoding: payload) else { return }
        var controller = MetadataController(settings: .init(nodeID: 1), committed: image)
        for record in controller.handle(MetadataCommand(.delegationToken(command))).records {
            require(
                (try? MetadataRecord(decoding: record.encoded())) == record,
                "\(record) changes"
            )
        }
    }

    static var seeds: [FuzzProgram.Seed] {
        let commands: [(String, DelegationTokenCommand)] = [
            ("token-create", .create(token, byStoredUser: false)),
            ("token-renew", .setExpiry(token.id, 9, now: 1)),
        ]
        return [("token-secret", [kind] + key.secret(of: token))]
            + commands.map { ($0, [kind] + $1.encoded().array) }
    }
}
