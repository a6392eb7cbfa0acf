import Broker
import Bytes
import ControlPlane
import Cryptography
import NodeCore
import ObjectStorage
import Platform
import RaftTransport
import Security
import ServerDefaults

/// How the nodes of a run are secured.
///
/// The plain listener stays, and its anonymous clients are super users.
struct SecurityPlan {
    static let saslPort: UInt16 = 9093
    static let bootstrapName = "admin"
    static let bootstrapPassword = Array("bootstrap-password".utf8)
    static let encryptionKey = EncryptionKey(Array(repeating: 7, count: EncryptionKey.byteCount))

    let sessionMilliseconds: Int
    private let metadataSnapshotRecords: Int64
    private let bootstrapUser: BootstrapUser

    /// Draws from a separate generator, so that the run of a seed without security does not change.
    static func isSecured(_ plan: ClusterPlan) -> Bool {
        var generator = Self.generator(for: plan)
        return plan.isSecured ?? (plan.faults == nil && generator.chance(1, in: 4))
    }

    private static func generator(for plan: ClusterPlan) -> ClusterGenerator {
        var generator = ClusterGenerator(seed: plan.seed ^ 0x5EC0_4ED5_EC04_ED00)
        return generator.fork()
    }

    /// `nil` for a run without security.
    init?(_ plan: ClusterPlan, on platform: any HostPlatform) {
        guard Self.isSecured(plan) else { return nil }
        var generator = platform.makeGenerator()
        sessionMilliseconds = [700, 1_500, 3_000][generator.below(3)] * (plan.isLong ? 10 : 1)
        metadataSnapshotRecords = generator.chance(2, in: 3) ? 20 : 10_000
        bootstrapUser = BootstrapUser(
            name: Self.bootstrapName,
            password: Self.bootstrapPassword,
            on: platform
        )
    }

    func secure(_ settings: inout Node.Settings) {
        let address = SocketAddress(host: settings.broker.listen.host, port: Self.saslPort)
        var listener = ListenerSettings(.saslPlaintext, address: address)
        listener.sasl.maxSessionMilliseconds = Milliseconds(sessionMilliseconds)
        listener.sasl.mechanisms.append(.oauthBearer)
        settings.broker.listeners.append(listener)
        settings.tokenValidator = SimulatedProvider()
        settings.broker.authorization.readsGroups = true
        settings.broker.authorization.isEnabled = true
        settings.broker.authorization.superUsers = [.anonymous]
        settings.broker.metadataSnapshotRecords = metadataSnapshotRecords
        settings.broker.delegationTokens.secretKey = KeyPassword("token-key")
        settings.bootstrapUser = bootstrapUser
        settings.objectStorage?.encryptionKey = Self.encryptionKey
    }
}

/// The Raft secret of a simulated cluster; the server's takes its nonces from the system.
struct SimulatedPeerSecret: PeerSecret {
    private static let key = Array("raft-secret".utf8)

    let isRequired = true
    private let random: SecureRandom

    init(of host: String) { random = SecureRandom(key: Array(host.utf8)) }

    func makeNonce(count: Int) -> ByteSlice { ByteSlice(random.bytes(count)) }

    func proof(of message: ByteSlice) -> ByteSlice {
        ByteSlice(HashFunction.sha256.hmac(message.array, key: Self.key))
    }

    func accepts(_ proof: ByteSlice, of message: ByteSlice) -> Bool {
        proof == self.proof(of: message)
    }
}
