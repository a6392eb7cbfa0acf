import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import TestSupport
import Testing

struct SecurityCommandTests {
    private static let alice = QuotaEntity(user: .named("alice"), clientID: .default)
    private static let records: [SecurityRecord] = [
        .credential(user: "alice", credential()),
        .credential(user: "alice", credential(.sha512)),
        .removeCredential(user: "alice", .sha256),
        .acl(acl("a")), .acl(acl("b")), .removeAcl(acl("a")),
        .quota(alice, .producerByteRate, 1_000), .quota(alice, .requestPercentage, 0.5),
        .quota(alice, .producerByteRate, nil),
    ]

    private static func credential(
        _ mechanism: ScramMechanism = .sha256,
        fill: UInt8 = 1,
        iterations: Int32 = 4_096,
        saltBytes: Int = 16
    ) -> ScramCredential {
        ScramCredential(
            mechanism: mechanism,
            iterations: iterations,
            salt: Array(repeating: fill, count: saltBytes),
            storedKey: Array(repeating: fill + 1, count: mechanism.keyBytes),
            serverKey: Array(repeating: fill + 2, count: mechanism.keyBytes)
        )
    }

    private static func acl(_ topic: String, of user: String = "alice") -> AclBinding {
        AclBinding(.deny, Principal(user: user), host: "::1", .read, on: .topic, topic)
    }

    private static func bootstrap(_ user: String, fill: UInt8 = 1) -> MetadataCommand.Request {
        .security(
            .bootstrap(user: user, ScramMechanism.allCases.map { credential($0, fill: fill) })
        )
    }

    private func cluster() -> Cluster {
        var cluster = Cluster()
        var image = cluster.image
        image.replay(.featureLevel(.level2))
        cluster.controller.reset(to: image)
        return cluster
    }

    @Test func `nothing is stored below level 2`() {
        var cluster = Cluster()
        let before = cluster.log.count
        expectEqual(cluster.alter([.acl(Self.acl("a"))]), [.invalidRequest])
        guard case .refused(let outcome) = cluster.run(Self.bootstrap("root")) else {
            Issue.record("a bootstrap user was created at level 1")
            return
        }
        expectEqual(outcome.message?.contains("needs level 2"), true)
        expectEqual(cluster.log.count, before)
    }

    @Test func `records and commands are read as written, and refused when cut`() throws {
        for record in Self.records + [.bootstrapMark(user: "root", isSuperUser: true)] {
            let bytes = MetadataRecord.security(record).encoded()
            try expectEqual(MetadataRecord(decoding: bytes), .security(record))
            for length in 0..<bytes.count {
                #expect(throws: MalformedBytes.self) {
                    try MetadataRecord(decoding: bytes.prefix(length))
                }
            }
        }
        let alter = SecurityCommand.alter(changes: [Self.records, []], validateOnly: true)
        for request in [.security(alter), Self.bootstrap("root")] {
            let command = MetadataCommand(request, isRetry: true)
            try expectEqual(MetadataCommand(decoding: command.encoded()), command)
        }
    }

    @Test func `a snapshot keeps users, marks, ACLs and quotas`() throws {
        var cluster = cluster()
        cluster.run(Self.bootstrap("root"))
        cluster.run(Self.bootstrap("former"))
        for mechanism in ScramMechanism.allCases {
            cluster.alter([.removeCredential(user: "former", mechanism)])
        }
        cluster.alter([.credential(user: "former", Self.credential())])
        expectTrue(cluster.alter(Self.records).allSatisfy { $0 == .none })
        let image = try MetadataImage(
            log: MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 1, term: 1))
        )
        expectEqual(image.security.records, cluster.image.security.records)
        expectEqual(image.security.recordCount, 8)
        expectEqual(cluster.image.security.recordCount, 8)
        expectEqual(image.users.names, ["alice", "former", "root"])
        expectEqual(image.users.credentials(of: "alice"), [Self.credential(.sha512)])
        expectEqual(image.users.names.filter(image.users.isBootstrapUser), ["root"])
        expectTrue(image.users.wasBootstrapped("former"))
        expectEqual(image.acls.all, [Self.acl("b")])
        expectEqual(image.quotas[Self.alice]?.all.map(\.value), [0.5])
        expectEqual(image.withoutUsers.security.records, Array(image.security.records.suffix(2)))
    }

    @Test func `a bootstrap user is created once, and is a super user until it is deleted`() {
        var cluster = cluster()
        // Somebody took the name first, while the cluster was open.
        cluster.alter([.credential(user: "root", Self.credential(fill: 9))])
        expectTrue(!cluster.image.users.isBootstrapUser("root"))
        for fill: UInt8 in [1, 5] { cluster.run(Self.bootstrap("root", fill: fill)) }
        expectEqual(cluster.image.users.credential(of: "root", .sha256), Self.credential(fill: 1))
        cluster.alter([
            .credential(user: "root", Self.credential(fill: 7)),
            .removeCredential(user: "root", .sha512),
        ])
        expectTrue(cluster.image.users.isBootstrapUser("root"))
        cluster.alter([.removeCredential(user: "root", .sha256)])
        cluster.run(Self.bootstrap("root"))
        #expect(cluster.image.users.isEmpty)
        cluster.alter([.credential(user: "root", Self.credential())])
        expectTrue(!cluster.image.users.isBootstrapUser("root"))
    }

    @Test func `no other command makes a super user`() {
        var cluster = cluster()
        let codes = cluster.alter([
            .credential(user: "eve", Self.credential()),
            .bootstrapMark(user: "eve", isSuperUser: true),
        ])
        expectEqual(codes, [.none, .invalidRequest])
        cluster.run(.security(.bootstrap(user: "eve", [Self.credential(.sha512)])))
        cluster.run(Self.bootstrap("ANONYMOUS"))
        #expect(!["eve", "ANONYMOUS"].contains(where: cluster.image.users.wasBootstrapped))
    }

    @Test func `equivalent spellings of a name are two users`() {
        var cluster = cluster()
        cluster.run(Self.bootstrap("ren\u{e9}"))
        let users = cluster.image.users
        for other in ["rene\u{301}", String(wireBytes: "rene\u{301}".utf8)] {
            expectTrue(users.credentials(of: other).isEmpty)
            expectTrue(!users.isBootstrapUser(other))
        }
    }

    @Test func `a repeated deletion succeeds only as a retry`() {
        var cluster = cluster()
        let removal = [SecurityRecord.removeCredential(user: "alice", .sha256)]
        cluster.alter([.credential(user: "alice", Self.credential())])
        expectEqual(cluster.alter(removal), [.none])
        expectEqual(cluster.alter(removal, isRetry: true), [.none])
        expectEqual(cluster.alter(removal), [.resourceNotFound])
    }

    @Test func `unacceptable values are refused one by one`() {
        var cluster = cluster()
        let long = String(repeating: "x", count: SecurityLimits.maxNameBytes + 1)
        let credentials: [SecurityRecord] = [
            .credential(user: "", Self.credential()), .credential(user: long, Self.credential()),
            .credential(user: "a", Self.credential(iterations: 4_095)),
            .credential(user: "a", Self.credential(iterations: 16_385)),
            .credential(user: "a", Self.credential(saltBytes: 0)),
            .credential(user: "a", Self.credential(saltBytes: 1_025)),
        ]
        expectEqual(cluster.alter(credentials), credentials.map { _ in .unacceptableCredential })
        let others: [SecurityRecord] = [
            .acl(Self.acl("")), .acl(Self.acl(long)), .acl(Self.acl("a", of: long)),
            .acl(AclBinding(.allow, .anonymous, .alter, on: .cluster, "*")),
            .quota(Self.alice, .producerByteRate, .nan),
        ]
        let codes = cluster.alter(others + [.acl(Self.acl("a"))])
        expectEqual(codes, others.map { _ in .invalidRequest } + [.none])
        expectEqual(cluster.image.security.records, [.acl(Self.acl("a"))])
        let ids = ["x", "\u{f7ff}"].map { (letter: String) -> SecurityRecord in
            let id = String(repeating: letter, count: 32_767)
            return .acl(AclBinding(.allow, .anonymous, .read, on: .group, id))
        }
        expectEqual(cluster.alter(ids), [.none, .invalidRequest])
    }

    @Test func `a change takes effect whole, and not at all if it is only validated`() {
        var cluster = cluster()
        let good = SecurityRecord.quota(Self.alice, .producerByteRate, 5)
        let changes = [[good, .quota(Self.alice, .consumerByteRate, -1)], [good]]
        let before = cluster.log.count
        let result = cluster.run(.security(.alter(changes: changes, validateOnly: true)))
        expectEqual(result.errorCodes, [.invalidRequest, .none])
        cluster.run(.security(.alter(changes: [changes[0]], validateOnly: false)))
        expectTrue(cluster.image.quotas.isEmpty)
        expectTrue(cluster.log.count == before)
    }

    @Test func `a full cluster takes removals, replacements and a bootstrap user`() {
        var cluster = cluster()
        let padding = String(repeating: "x", count: 1_000)
        func user(_ number: Int, fill: UInt8 = 1) -> SecurityRecord {
            let name = String(String(10_000 + number) + padding)
            return .credential(user: name, Self.credential(.sha512, fill: fill, saltBytes: 1_024))
        }
        let fitting =
            SecurityLimits.maxBytes / (MetadataRecord.security(user(0)).encoded().count - 2)
        let codes = cluster.alter((0...fitting).map { user($0) })
        expectEqual(codes.firstIndex { $0 != .none }, fitting)
        expectEqual(codes.last, .policyViolation)
        let removal = SecurityRecord.removeCredential(user: "10001" + padding, .sha512)
        expectEqual(
            cluster.alter([user(0, fill: 2), removal, user(fitting)]),
            [.none, .none, .none]
        )
        expectEqual(cluster.alter([user(1)]), [.policyViolation])
        cluster.run(Self.bootstrap(padding))
        expectTrue(cluster.image.users.isBootstrapUser(padding))
    }

    @Test func `at the limit of entities only a known one gets another quota`() {
        var cluster = cluster()
        let quotas = (0...QuotaTable.maxEntities).map {
            SecurityRecord.quota(QuotaEntity(user: .named("\($0)")), .producerByteRate, 1)
        }
        expectEqual(cluster.alter(quotas).suffix(2), [.none, .policyViolation])
        let known = QuotaEntity(user: .named("0"))
        expectEqual(cluster.alter([.quota(known, .consumerByteRate, 1)]), [.none])
    }

    @Test func `the sample credential has the commonest shape and no stored byte`() {
        var cluster = cluster()
        expectNil(cluster.image.users.sampleCredential(.sha256))
        let rare = Self.credential(iterations: 8_192, saltBytes: 20)
        cluster.alter([.credential(user: "a", rare)])
        cluster.alter(["b", "c"].map { .credential(user: $0, Self.credential()) })
        expectEqual(
            cluster.image.users.sampleCredential(.sha256)?.salt,
            [UInt8](repeating: 0, count: 16)
        )
        cluster.alter([.credential(user: "b", rare)])
        expectEqual(cluster.image.users.sampleCredential(.sha256)?.iterations, 8_192)
    }

    @Test func `clients wait while a restore commits the saved rules`() {
        var cluster = cluster()
        let restore = ClusterRestore(point: "1-1", epoch: 1, firstProducerID: 1)
        cluster.run(.bucket(.beginRestore(BucketClaim(incarnation: 2, token: .zero), restore)))
        expectEqual(cluster.alter([.removeAcl(Self.acl("a"))]), [.requestTimedOut])
        let step = BucketCommand.restoreConfigs([.security(.acl(Self.acl("a")))])
        cluster.run(.bucket(step))
        expectEqual(cluster.image.acls.count, 1)
        cluster.run(.bucket(.advanceRestore(to: .partitions)))
        cluster.alter([.removeAcl(Self.acl("a"))])
        cluster.run(.bucket(step))
        #expect(cluster.image.acls.isEmpty)
    }
}

extension Cluster {
    /// Each record is a change of its own.
    @discardableResult
    fileprivate mutating func alter(
        _ records: [SecurityRecord],
        isRetry: Bool = false
    ) -> [ErrorCode] {
        let command = SecurityCommand.alter(changes: records.map { [$0] }, validateOnly: false)
        return run(.security(command), isRetry: isRetry).errorCodes
    }
}

extension MetadataResult {
    fileprivate var errorCodes: [ErrorCode] {
        switch self {
        case .outcomes(let outcomes): outcomes.map(\.code)
        case .refused(let outcome): [outcome.code]
        default: []
        }
    }
}
