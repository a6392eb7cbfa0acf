import Bytes
import KafkaProtocol
import Security
import TestSupport
import Testing

@testable import ClusterMetadata

struct CopiedUserTests {
    private var cluster = Cluster()
    private let link = ClusterLink(
        id: Cluster.id(100),
        name: "move",
        sourceClusterID: "source",
        bootstrap: [BrokerEndpoint(host: "old", port: 9092)]
    )

    private func user(_ name: String, _ byte: UInt8) -> SecurityRecord {
        let key = [UInt8](repeating: byte, count: 32)
        return .credential(
            user: name,
            ScramCredential(
                mechanism: .sha256,
                iterations: 4_096,
                salt: [1],
                storedKey: key,
                serverKey: key
            )
        )
    }

    /// The first refusal.
    private mutating func run(_ command: LinkCommand) throws -> ErrorCode? {
        let sent = try MetadataCommand(decoding: MetadataCommand(.link(command)).encoded())
        return switch cluster.run(sent.request) {
        case .outcomes(let outcomes): outcomes.first { $0.code != .none }?.code
        case .refused(let outcome): outcome.code
        default: .unknownServerError
        }
    }

    private mutating func follow(_ rules: SecurityRecord...) throws -> ErrorCode? {
        try run(.followRules(linkID: link.id, rules))
    }

    @Test mutating func `users wait for level 4, and a link changes only those that are its own`()
        throws
    {
        var copying = link
        copying.extras.insert(.users)
        cluster.commit(cluster.controller.decide { $0.add([.featureLevel(.level3)]) })
        try expectEqual(run(.create(copying)), .invalidRequest)
        try expectNil(run(.create(link)))
        try expectEqual(run(.replace(link, with: copying)), .invalidRequest)
        cluster.commit(cluster.controller.decide { $0.add([.featureLevel(.level4)]) })
        try expectEqual(follow(user("copy", 1)), .invalidRequest)
        try expectNil(run(.replace(link, with: copying)))
        cluster.run(
            .security(.alter(changes: [[user("own", 1), user("old", 1)]], validateOnly: false))
        )
        try expectNil(follow(user("copy", 1), user("copy", 2)))
        try expectEqual(follow(user("own", 2)), .policyViolation)
        try expectEqual(follow(user("ANONYMOUS", 2)), .policyViolation)
        try expectNil(run(.adoptRules(linkID: link.id, [user("old", 1), user("own", 2)])))
        let saved = try MetadataImage(
            log: MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 1, term: 1))
        )
        expectEqual(saved.links.copiedRules.owner(ofUser: "copy"), link.id)
        for name in ["copy", "own", "old"] {
            try expectNil(follow(.removeCredential(user: name, .sha256)))
        }
        expectEqual(cluster.image.users.records, [user("own", 1)])
    }
}
