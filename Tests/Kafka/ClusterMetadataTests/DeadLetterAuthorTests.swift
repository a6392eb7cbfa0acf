import Bytes
import KafkaProtocol
import Platform
import Security
import TestSupport
import Testing

@testable import ClusterMetadata

/// Who the metadata holds responsible for a group's dead letters.
struct DeadLetterAuthorTests {
    private static let target = "errors.deadletterqueue.topic.name"
    private static let copies = "errors.deadletterqueue.copy.record.enable"

    private var cluster = Cluster()

    init() { start(at: .level4) }

    private mutating func start(at level: FeatureLevel) {
        var image = Cluster().image
        image.replay(.featureLevel(level))
        cluster.controller = MetadataController(
            settings: .init(nodeID: 1, clusterID: Cluster.clusterID),
            committed: image
        )
    }

    /// Through the bytes between nodes; without a user, as a link does.
    @discardableResult
    private mutating func set(
        _ key: String,
        _ value: String?,
        as user: String?,
        in groups: [String] = [],
        of shareGroup: String = "g",
        validateOnly: Bool = false
    ) throws -> MetadataResult {
        let change = MetadataCommand.ConfigAlteration(key, value.map { .set($0) } ?? .delete)
        var command = MetadataCommand(
            .alterEntityConfigs(.group(shareGroup), [change], validateOnly: validateOnly)
        )
        if let user { (command.principal, command.host) = ("User:\(user)", "::1") }
        command = try MetadataCommand(decoding: command.encoded())
        command.groups = groups.map(Principal.init(group:))
        return cluster.controller.handle(command).result
    }

    private var authors: [String]? {
        DeadLetterSettings(cluster.image).authors(of: "g")?.map(\.principal.name)
    }

    @Test mutating func `whoever names the topic or adds copies is kept, until it is named again`()
        throws
    {
        try set(Self.copies, "false", as: "early")
        try set(Self.target, "dlq.g", as: "alice")
        try set("share.ordering", "key", as: "bob")
        try set(Self.target, "dlq.g", as: "bob", validateOnly: true)
        expectEqual(authors, ["alice"])
        try set(Self.copies, nil, as: "bob")
        expectEqual(authors, ["alice", "bob"])
        try set(Self.copies, " TRUE", as: "carol")
        try set(Self.copies, nil, as: "dave")
        expectEqual(authors, ["alice", "carol"])
        try set(Self.target, "dlq.g", as: "erin")
        expectEqual(authors, ["erin"])
        try set(Self.target, "", as: "erin")
        expectNil(authors)
        expectEqual(cluster.image.entityConfigs.deadLetterAuthors.count, 0)
    }

    @Test mutating func `a snapshot has the author, and clients neither see nor set it`() throws {
        try set(Self.target, "dlq.g", as: "CN=a b")
        let restored = try MetadataImage(
            log: MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 9, term: 1))
        )
        let author = ClientIdentity(principal: Principal(user: "CN=a b"), host: "::1", listener: "")
        expectEqual(DeadLetterSettings(restored).authors(of: "g"), [author])
        expectEqual(restored.configs(of: .group("g")), [Self.target: "dlq.g"])
        for key in DeadLetterAuthors.keys {
            let forged = try set(key, "::1 User:root", as: "alice")
            #expect(forged != .outcomes([.done]))
            try set(key, nil, as: "alice")
        }
        expectEqual(authors, ["CN=a b"])
    }

    @Test mutating func `a link, a long name and an earlier level leave the author unknown`() throws
    {
        let long = String(repeating: "n", count: 600)
        for (key, value, user) in [
            (Self.target, "dlq.other", nil), (Self.copies, "true", nil),
            (Self.target, "dlq.g", long),
        ] as [(String, String, String?)] {
            try set(Self.target, "dlq.g", as: "alice")
            try set(key, value, as: user)
            expectNil(authors)
        }
        start(at: .level3)
        try set(Self.target, "dlq.g", as: "alice")
        expectNil(authors)
        expectEqual(DeadLetterSettings(cluster.image).topic(of: "g"), "dlq.g")
    }

    @Test mutating func `each author keeps its groups from level 6 on, and is unknown before`()
        throws
    {
        start(at: .level5)
        try set(Self.target, "dlq.g", as: "alice", in: ["staff"])
        expectNil(authors)
        start(at: .level6)
        try set(Self.copies, "false", as: "early")
        try set(Self.target, "dlq.g", as: "CN=a\tb\nc", in: ["a b", "staff"])
        try set(Self.copies, "true", as: "x\ty")
        let restored = try MetadataImage(
            log: MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 9, term: 1))
        )
        let found = try unwrap(DeadLetterSettings(restored).authors(of: "g"))
        expectEqual(found.map(\.principal.name), ["CN=a\tb\nc", "x\ty"])
        expectEqual(found.map(\.groups), [["a b", "staff"].map(Principal.init(group:)), []])
        expectEqual(found.map(\.host), ["::1", "::1"])
    }

    @Test
    mutating func `groups beyond the limit of one author, or of all, leave the author unknown`()
        throws
    {
        start(at: .level6)
        // With their separators, these have 16 KiB.
        let most = (100..<132).map { String(repeating: "n", count: 508) + "\($0)" }
        try set(Self.target, "dlq.g", as: "alice", in: most + ["x"])
        expectNil(authors)
        for index in 0..<64 {
            try set(Self.target, "dlq.g", as: "alice", in: most, of: "g\(index)")
            expectEqual(
                DeadLetterSettings(cluster.image).authors(of: "g\(index)")?.first?.groups.count,
                32
            )
        }
        try set(Self.target, "dlq.g", as: "alice", in: ["x"])
        expectNil(authors)
        try set(Self.target, "dlq.g", as: "bob")
        expectEqual(authors, ["bob"])
    }

    @Test mutating func `demanding Read needs level 4, and holds for the whole cluster`() {
        let changes = [
            MetadataCommand.ConfigAlteration(DeadLetterKeys.requireReadName, .set("true"))
        ]
        let ofOne = cluster.run(.alterEntityConfigs(.broker(1), changes, validateOnly: false))
        expectTrue(ofOne != .outcomes([.done]))
        expectTrue(!DeadLetterSettings(cluster.image).requiresRead)
        for level in [FeatureLevel.level3, .level4] {
            start(at: level)
            cluster.run(.alterBrokerConfigs(changes, validateOnly: false))
            expectEqual(DeadLetterSettings(cluster.image).requiresRead, (level == .level4))
        }
    }
}
