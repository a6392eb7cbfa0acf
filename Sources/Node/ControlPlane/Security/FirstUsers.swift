import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security

/// Stores the users of `bootstrap.users.jaas.config` in a cluster that has no ordinary user.
///
/// They are one change with a mark that outlives them, so no later start brings a deleted one back.
package struct FirstUsers: Sendable {
    /// No bootstrap user has a colon in its name.
    private static let mark = ":first-users"
    private static let levelTimeout = Nanoseconds.seconds(5)
    private static let retryInterval = Nanoseconds.milliseconds(500)
    private static let maxAttempts = 20
    private static let logger = Logger("metadata")

    private let users: [BootstrapUser]

    package init(_ users: [BootstrapUser]) { self.users = users }

    /// The image must be current.
    package func store(in metadata: MetadataService, published: PublishedImage) async {
        await published.wait(on: metadata.loop, nanoseconds: Self.levelTimeout) {
            $0.featureLevel >= .level2
        }
        var reason = ""
        for _ in 0..<Self.maxAttempts {
            let stored = published.current.users
            guard !stored.wasBootstrapped(Self.mark) else { return }
            var records = users.filter { !stored.wasBootstrapped($0.name) }.flatMap { user in
                user.credentials.map { SecurityRecord.credential(user: user.name, $0) }
            }
            if !stored.names.allSatisfy(stored.isBootstrapUser) { records = [] }
            let storesUsers = !records.isEmpty
            // A leader of release 0.2.0 refuses the mark, which would delay a rolling upgrade.
            guard storesUsers || published.current.featureLevel >= .level3 else { return }
            records.append(.bootstrapMark(user: Self.mark, isSuperUser: false))
            let command = MetadataCommand(
                .security(.alter(changes: [records], validateOnly: false))
            )
            do {
                try await metadata.write(command).requireDone()
                if storesUsers { Self.logger.info("the first users are stored") }
                return
            } catch {
                reason = error.message
                await metadata.loop.sleep(for: Self.retryInterval)
            }
        }
        Self.logger.error(
            "the first users are not stored; the next start tries again",
            ["reason": reason]
        )
    }
}
