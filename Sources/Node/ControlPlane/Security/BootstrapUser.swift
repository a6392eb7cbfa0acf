import Authentication
import ClusterMetadata
import Cryptography
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security

/// The user of `bootstrap.user.file`; it keeps no password.
package struct BootstrapUser: Sendable {
    /// In the form of `String(wireBytes:)`.
    let name: String
    let credentials: [ScramCredential]

    /// Hashes the password, so it must not run on an event loop.
    package init(name: String, password: [UInt8], on platform: any HostPlatform) {
        self.init(name: name, password: password, salts: SecureRandom(platform))
    }

    init(name: String, password: [UInt8], salts: SecureRandom) {
        self.name = String(wireBytes: name.utf8)
        credentials = ScramMechanism.allCases.map {
            Scram.credential(
                password: password,
                salt: salts.bytes(Scram.saltBytes),
                iterations: ScramCredential.allowedIterations.lowerBound,
                mechanism: $0
            )
        }
    }
}

/// Has the metadata create a starting node's bootstrap user, once per name and cluster.
package struct BootstrapUserCreation: Sendable {
    /// The wait for a feature level that all registered nodes support; a node that is down delays
    /// it longer.
    private static let levelTimeout = Nanoseconds.seconds(5)
    private static let levelCheckInterval = Nanoseconds.seconds(600)
    private static let retryInterval = Nanoseconds.milliseconds(500)
    private static let storageRetryInterval = Nanoseconds.seconds(10)
    private static let logger = Logger("metadata")

    let user: BootstrapUser
    let metadata: MetadataService
    let published: PublishedImage

    package init(user: BootstrapUser, metadata: MetadataService, published: PublishedImage) {
        self.user = user
        self.metadata = metadata
        self.published = published
    }

    /// Returns once the user exists, or at feature level 1 leaves that to the background.
    ///
    /// Waiting for the level would stall the rolling upgrade that raises it.
    package func run() async throws(NodeError) {
        await published.wait(on: metadata.loop, nanoseconds: Self.levelTimeout) { image in
            image.featureLevel >= .level2
                || image.brokers.contains { $0.registration.supportedLevel < .level2 }
        }
        guard let refusal = SecurityCommand.refusal(at: published.current.featureLevel) else {
            return try await create()
        }
        Self.logger.warning(
            "the bootstrap user is not created yet",
            ["user": user.name.wireText, "reason": refusal.message]
        )
        Task.immediate(executorPreference: metadata.loop) { await createAtLevel2() }
    }

    private func createAtLevel2() async {
        while published.current.featureLevel < .level2 {
            await published.wait(on: metadata.loop, nanoseconds: Self.levelCheckInterval) {
                $0.featureLevel >= .level2
            }
        }
        while true {
            do {
                return try await create()
            } catch {
                Self.logger.error("\(error)")
                // The node runs on, so no next start would try again once the disk has space.
                guard case .noBootstrapUser(let cause) = error, cause.code == .kafkaStorageError
                else { return }
                await metadata.loop.sleep(for: Self.storageRetryInterval)
            }
        }
    }

    private func create() async throws(NodeError) {
        let command = MetadataCommand(.security(.bootstrap(user: user.name, user.credentials)))
        let limiter = LogLimiter(every: .seconds(10), clock: metadata.loop.clock)
        while !published.current.users.wasBootstrapped(user.name) {
            do {
                try await metadata.write(command).requireDone()
            } catch {
                if error.code == .kafkaStorageError || error.code == .unacceptableCredential {
                    throw .noBootstrapUser(error)
                }
                limiter.limited { _ in
                    Self.logger.warning(
                        "the node waits for the bootstrap user",
                        ["reason": error.message]
                    )
                }
                await metadata.loop.sleep(for: Self.retryInterval)
            }
        }
        report()
    }

    private func report() {
        guard published.current.users.isBootstrapUser(user.name) else {
            return Self.logger.warning(
                "the bootstrap user was deleted, and is not created again; for a new super user, put"
                    + " another name into bootstrap.user.file",
                ["user": user.name.wireText]
            )
        }
        Self.logger.info(
            "the bootstrap user exists; editing its file does not change its password",
            ["user": user.name.wireText]
        )
    }
}
