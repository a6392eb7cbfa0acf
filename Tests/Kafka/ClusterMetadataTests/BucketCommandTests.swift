import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import TestSupport
import Testing

struct BucketCommandTests {
    private static let first = BucketClaim(incarnation: 1, token: Cluster.id(11))
    private static let second = BucketClaim(incarnation: 2, token: Cluster.id(12))
    private static let restore = ClusterRestore(
        point: "1-5",
        epoch: 100_007,
        firstProducerID: 9_000
    )
    private static let configs: [MetadataRecord] = [
        .brokerConfig(key: "log.retention.ms", value: "5"),
        .entityConfig(.broker(2), key: "log.retention.ms", value: "6"),
        .entityConfig(.group("g"), key: "consumer.session.timeout.ms", value: "50000"),
    ]
    private static let steps: [BucketCommand] = [
        .beginRestore(second, restore),
        .restoreConfigs(configs + [.entityConfig(.broker(9), key: "log.retention.ms", value: "7")]),
        .restoreTopics([topic("a", 1, partitions: 2), topic("b", 2, partitions: 1)]),
        .advanceRestore(to: .partitions),
        .advanceRestore(to: .done),
    ]

    private static func topic(
        _ name: String,
        _ number: Int,
        partitions: Int32
    ) -> MetadataCommand.TopicCreation {
        .init(
            id: Cluster.id(number),
            name: name,
            partitions: partitions,
            replicationFactor: 3,
            configs: [.init("remote.storage.enable", "true")]
        )
    }

    private func cluster(maxPartitions: Int = 100) -> Cluster {
        var cluster = Cluster(maxPartitions: maxPartitions)
        var image = cluster.image
        image.replay(.featureLevel(.level2))
        cluster.log.append(.featureLevel(.level2))
        cluster.controller.reset(to: image)
        return cluster
    }

    private func refusal(_ result: MetadataResult) -> String {
        guard case .refused(let outcome) = result else { return "not refused" }
        return outcome.message ?? ""
    }

    @Test func `the first claim stays, and none is made below level 2`() {
        var old = Cluster()
        expectContains(refusal(old.run(.bucket(.claim(Self.first)))), "needs level 2")
        var cluster = cluster()
        for claim in [Self.first, Self.second] { cluster.run(.bucket(.claim(claim))) }
        expectEqual(cluster.image.bucketClaim, Self.first)
    }

    @Test func `only the cluster's own claim is marked as written, and it stays so`() {
        var cluster = cluster()
        for claim in [Self.first, Self.second.written] { cluster.run(.bucket(.claim(claim))) }
        expectEqual(cluster.image.bucketClaim, Self.first)
        for claim in [Self.first.written, Self.first] { cluster.run(.bucket(.claim(claim))) }
        expectEqual(cluster.image.bucketClaim, Self.first.written)
    }

    @Test func `generations need level 3, and replace only those that their sender knew`() throws {
        let one = BucketGenerations(intended: BucketGeneration(number: 1, token: 2, fence: 3))
        let other = BucketGenerations(written: BucketGeneration(number: 1, token: 4, fence: 4))
        var cluster = cluster()
        let early = cluster.run(.bucket(.replaceGenerations(.init(), with: one)))
        expectContains(refusal(early), "needs level 3")
        var image = cluster.image
        image.replay(.featureLevel(.level3))
        cluster.log.append(.featureLevel(.level3))
        cluster.controller.reset(to: image)
        for new in [one, other] {
            cluster.run(.bucket(.replaceGenerations(.init(), with: new)))
            let record = MetadataRecord.bucketGenerations(new)
            try expectEqual(MetadataRecord(decoding: record.encoded()), record)
        }
        expectEqual(cluster.image.bucketGenerations, one)
    }

    @Test func `each step of a restore takes effect once, however late it is repeated`() throws {
        var cluster = cluster()
        cluster.run(.bucket(.claim(Self.first)))
        for (count, step) in Self.steps.enumerated() {
            expectEqual(cluster.run(.bucket(step)), .outcomes([.done]))
            if count == 3 { cluster.run(.deleteTopics([Cluster.id(2)])) }
            let records = cluster.log.count
            for earlier in Self.steps[...count] {
                expectEqual(cluster.run(.bucket(earlier)), .outcomes([.done]))
            }
            expectEqual(cluster.log.count, records)
            expectEqual(cluster.image.isRestoring, (count < 4))
        }
        cluster.create("later", number: 3)
        let snapshot = MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 1, term: 1))
        for log in [cluster.log, snapshot] {
            let image = try MetadataImage(
                log: log.map { try MetadataRecord(decoding: $0.encoded()) }
            )
            expectEqual(image.bucketClaim, Self.second)
            expectEqual(image.nextProducerID, 9_000)
            expectEqual(image.restore, cluster.image.restore)
            expectEqual(ClusterRestore.configRecords(in: image), Self.configs)
            expectEqual(image.topic("a")?.configs, ["remote.storage.enable": "true"])
            expectEqual(
                image.topics.allGroups.map { image.restore?.includes(group: $0) },
                [true, true, false]
            )
        }
    }

    @Test func `a restore inherits no rule or user but the bootstrap user`() {
        let credentials = ScramMechanism.allCases.map {
            let key = [UInt8](repeating: 1, count: $0.keyBytes)
            return ScramCredential(
                mechanism: $0,
                iterations: 4_096,
                salt: key,
                storedKey: key,
                serverKey: key
            )
        }
        let strays: [SecurityRecord] = [
            .acl(AclBinding(.allow, .anonymous, .all, on: .topic, "*")),
            .quota(QuotaEntity(user: .named("bob")), .producerByteRate, 1e12),
            .credential(user: "alice", credentials[0]),
        ]
        for stray in strays {
            var used = cluster()
            used.run(.security(.alter(changes: [[stray]], validateOnly: false)))
            expectContains(refusal(used.run(.bucket(Self.steps[0]))), "users, ACLs or quotas")
            expectNil(used.image.restore)
        }
        var new = cluster()
        new.run(.security(.bootstrap(user: "root", credentials)))
        new.run(.bucket(Self.steps[0]))
        expectTrue(new.image.users.names == ["root"])
        expectTrue(new.image.restore != nil)
    }

    @Test func `a restore inherits no delegation token`() {
        var used = cluster()
        var image = used.image
        image.replay(.delegationToken(.token(DelegationTokenManagerTests.token(1, of: "alice"))))
        used.controller.reset(to: image)
        expectContains(refusal(used.run(.bucket(Self.steps[0]))), "has delegation tokens already")
        expectNil(used.image.restore)
    }

    @Test func `only a new cluster is restored, from one point`() {
        var used = cluster()
        used.create("t")
        expectContains(refusal(used.run(.bucket(Self.steps[0]))), "has topics already")
        expectContains(refusal(used.run(.bucket(Self.steps[2]))), "not being restored")
        var cluster = cluster()
        cluster.run(.bucket(Self.steps[0]))
        let other = ClusterRestore(point: "1-6", epoch: 1, firstProducerID: 1)
        expectContains(refusal(cluster.run(.bucket(.beginRestore(Self.first, other)))), "1-5")
        let creation = MetadataCommand.Request.createTopics(
            [.init(id: Cluster.id(7), name: "a")],
            validateOnly: false
        )
        expectContains(refusal(cluster.run(creation)), "being restored")
        let foreign = BucketCommand.restoreConfigs([.removeTopic(id: Cluster.id(1))])
        expectContains(refusal(cluster.run(.bucket(foreign))), "not a configuration")
    }

    @Test func `topics beyond the limit of partitions leave nothing decided`() {
        var cluster = cluster(maxPartitions: 2)
        cluster.run(.bucket(Self.steps[0]))
        expectContains(refusal(cluster.run(.bucket(Self.steps[2]))), "limit of 2")
        expectEqual(cluster.image.topicCount, 0)
    }

    @Test func `commands survive their coding, and cut ones are refused`() throws {
        for step in Self.steps + [.claim(Self.first), .claim(Self.first.written)] {
            let command = MetadataCommand(.bucket(step))
            let bytes = command.encoded()
            try expectEqual(MetadataCommand(decoding: bytes), command)
            for count in 0..<bytes.count {
                #expect(throws: MalformedBytes.self) {
                    try MetadataCommand(decoding: bytes.prefix(count))
                }
            }
        }
    }
}
