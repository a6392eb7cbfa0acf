import Authentication
import Bytes
import ClusterMetadata
import Cryptography
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import KafkaAPIs
@testable import NodeCore

/// The APIs for ACLs, users and quotas, and the bootstrap user, on whole simulated nodes.
struct SecurityAdminTests {
    private typealias QuotaEntry = AlterClientQuotasRequest.EntryData

    private static func acl(_ user: String, _ topic: String = "orders") -> AclBinding {
        AclBinding(.allow, Principal(user: user), .read, on: .topic, topic)
    }

    private static func root(_ password: String) -> BootstrapUser {
        BootstrapUser(name: "root", password: Array(password.utf8), salts: SecureRandom(key: [1]))
    }

    private func cluster(
        _ count: Int = 3,
        seed: UInt64 = 1,
        snapshotRecords: Int64 = 10_000,
        change: (inout Node.Settings) -> Void = { _ in }
    ) throws -> NodeCluster {
        try NodeCluster(count, seed: seed, metadataSnapshotRecords: snapshotRecords) {
            if count == 1 { $0.cluster = nil }
            $0.broker.authorization.isEnabled = true
            $0.broker.authorization.superUsers = [.anonymous]
            change(&$0)
        }
    }

    private func codes(_ raw: [Int16]) -> [ErrorCode?] { raw.map(ErrorCode.init(rawValue:)) }

    private func describeAcls(
        _ cluster: NodeCluster,
        on node: NodeID = 1
    ) throws
        -> DescribeAclsResponse
    {
        var request = DescribeAclsRequest()
        (request.resourceTypeFilter, request.patternTypeFilter) = (1, 1)
        (request.operation, request.permissionType) = (1, 1)
        (request.resourceNameFilter, request.principalFilter, request.hostFilter) = (nil, nil, nil)
        return try cluster.ask(request, version: 3, of: cluster.machine(node))
    }

    private func leader(of cluster: NodeCluster) throws -> Machine {
        let metadata = try unwrap(cluster.up.first?.node).admin.metadata
        return cluster.machine(try unwrap(try cluster.perform { _ in await metadata.leader }))
    }

    // MARK: ACLs

    @Test func `an ACL is on the responding node at once, and described by every node`() throws {
        let cluster = try cluster { $0.cluster?.metadataAcknowledgement = .leader }
        for machine in cluster.machines {
            let acls = [Self.acl("u\(machine.id)"), Self.acl("u\(machine.id)", "other")]
            let response = try cluster.ask(
                CreateAclsRequest(of: acls + acls),
                version: 3,
                of: machine
            )
            expectEqual(response.results.map(\.errorCode), [0, 0, 0, 0])
            expectTrue(acls.allSatisfy(machine.image.acls.contains))
            let described = try describeAcls(cluster, on: NodeID(machine.id.rawValue % 3 + 1))
                .resources
            expectEqual(described.map(\.resourceName).sorted(), ["orders", "other"])
            expectTrue(described.allSatisfy { $0.acls.count == machine.id.rawValue })
        }
    }

    // CVE-2024-27309
    @Test func `removing one ACL of a resource leaves the others`() throws {
        let cluster = try cluster(1)
        var deny = Self.acl("c")
        deny.permission = .deny
        _ = try cluster.ask(
            CreateAclsRequest(of: [Self.acl("a"), Self.acl("b"), deny]),
            version: 1
        )
        var request = DeleteAclsRequest(ofPrincipals: ["User:a", "User:a", "User:nobody", nil])
        request.filters[3].operation = 0
        let results = try cluster.ask(request, version: 1).filterResults
        expectEqual(results.map(\.errorCode), [0, 0, 0, ErrorCode.invalidRequest.rawValue])
        expectEqual(
            results.map { $0.matchingAcls.map(\.principal) },
            [["User:a"], ["User:a"], [], []]
        )
        expectEqual(Set(cluster.machine(1).image.acls.all), [Self.acl("b"), deny])
    }

    @Test func `a denial for a range of addresses is refused, because it would not hold`() throws {
        var request = CreateAclsRequest(of: [Self.acl("u"), Self.acl("u")])
        for (index, host) in ["192.0.2.0/24", "192.0.2.7"].enumerated() {
            request.creations[index].host = host
            request.creations[index].permissionType = AclBinding.Permission.deny.rawValue
        }
        let results = try cluster(1).ask(request, version: 3).results
        expectEqual(results.map(\.errorCode), [ErrorCode.invalidRequest.rawValue, 0])
    }

    @Test func `an invalid ACL fails alone, and too many items fail together`() throws {
        let cluster = try cluster(1)
        var request = CreateAclsRequest(of: (0..<5).map { Self.acl("u", "t\($0)") })
        request.creations[0].principal = "u"
        request.creations[1].resourcePatternType = 2
        request.creations[2].operation = 1
        request.creations[4].resourceName = ""
        let invalid = ErrorCode.invalidRequest.rawValue
        let results = try cluster.ask(request, version: 2).results
        expectEqual(results.map(\.errorCode), [invalid, invalid, invalid, 0, invalid])
        let many = Array(repeating: Self.acl("v"), count: MetadataChanges.maxItems + 1)
        let refused = try cluster.ask(CreateAclsRequest(of: many), version: 2).results
        expectEqual(
            refused.count { $0.errorCode == ErrorCode.policyViolation.rawValue },
            many.count
        )
        _ = try cluster.ask(CreateAclsRequest(of: (0..<100).map { Self.acl("w\($0)") }), version: 2)
        let broad = DeleteAclsRequest(ofPrincipals: Array(repeating: nil, count: 100))
        expectTrue(
            try cluster.ask(broad, version: 2).filterResults.allSatisfy { $0.errorCode == invalid }
        )
        expectEqual(cluster.machine(1).image.acls.count, 101)
    }

    @Test func `without authorization the ACL APIs say so`() throws {
        let cluster = try cluster(1) { $0.broker.authorization.isEnabled = false }
        let responses = [
            try describeAcls(cluster).errorCode,
            try cluster.ask(CreateAclsRequest(of: [Self.acl("a")]), version: 3).results[0]
                .errorCode,
            try cluster.ask(DeleteAclsRequest(ofPrincipals: [nil]), version: 3).filterResults[0]
                .errorCode,
        ]
        expectEqual(codes(responses), [.securityDisabled, .securityDisabled, .securityDisabled])
        #expect(cluster.machine(1).image.acls.isEmpty)
    }

    @Test(arguments: [0, 300, 600, 900, 1_200, 2_000, 4_000] as [Int64])
    func `a removal reports its ACLs although the leader dies meanwhile`(microseconds: Int64) throws
    {
        let cluster = try cluster()
        let leader = try leader(of: cluster)
        let other = cluster.machine(NodeID(leader.id.rawValue % 3 + 1))
        _ = try cluster.ask(CreateAclsRequest(of: [Self.acl("a"), Self.acl("b")]), version: 3)
        let address = other.address
        let response = try cluster.perform { loop in
            let client = try await TestClient.open(address, on: loop)
            _ = loop.schedule(after: 1 + microseconds * 1_000) { leader.kill() }
            return try await client.call(DeleteAclsRequest(ofPrincipals: ["User:a"]), version: 3)
        }
        expectEqual(response.filterResults.map { $0.matchingAcls.map(\.principal) }, [["User:a"]])
        expectEqual(other.image.acls.all, [Self.acl("b")])
    }

    // MARK: Users and quotas

    @Test func `credentials are altered and described with Kafka's errors`() throws {
        let cluster = try cluster(1)
        var request = AlterUserScramCredentialsRequest(
            setting: ["alice", "twice", "twice", "both", "weak", "odd", "short"],
            deleting: [("both", .sha512), ("nobody", .sha256)]
        )
        request.upsertions[4].iterations = 1
        request.upsertions[5].mechanism = 3
        request.upsertions[6].saltedPassword = ByteSlice("plain password")
        let results = try cluster.ask(request, version: 0).results
        expectEqual(
            results.map(\.user),
            ["both", "nobody", "alice", "twice", "weak", "odd", "short"]
        )
        let expected: [ErrorCode] = [
            .duplicateResource, .resourceNotFound, .none, .duplicateResource,
            .unacceptableCredential, .unsupportedSaslMechanism, .unacceptableCredential,
        ]
        expectEqual(results.map(\.errorCode), expected.map(\.rawValue))
        let credential = Scram.credential(
            password: Array("alice".utf8),
            salt: Array("salt of alice".utf8),
            iterations: 4_096,
            mechanism: .sha256
        )
        expectEqual(
            cluster.machine(1).image.users.records,
            [.credential(user: "alice", credential)]
        )

        var describe = DescribeUserScramCredentialsRequest()
        let all = try cluster.ask(describe, version: 0).results
        expectTrue(
            all.map(\.user) == ["alice"] && all[0].credentialInfos.map(\.iterations) == [4_096]
        )
        describe.users = ["alice", "nobody", "alice"].map { name in
            var user = DescribeUserScramCredentialsRequest.UserName()
            user.name = name
            return user
        }
        let named = try cluster.ask(describe, version: 0).results
        expectEqual(codes(named.map(\.errorCode)), [.duplicateResource, .resourceNotFound])
    }

    @Test func `quotas are altered by entity and described by filter`() throws {
        let cluster = try cluster(1)
        let rate = "producer_byte_rate"
        var request = AlterClientQuotasRequest()
        request.entries = [
            QuotaEntry(of: [("user", "a")], setting: [(rate, 100), ("request_percentage", 2.5)]),
            QuotaEntry(of: [("user", nil), ("client-id", "c")], setting: [(rate, 7), ("x", nil)]),
            QuotaEntry(of: [("user", "b"), ("client-id", "c")], setting: [(rate, 1)]),
            QuotaEntry(of: [("client-id", "c"), ("user", "b")], setting: [(rate, 2)]),
            QuotaEntry(of: [("user", "d")], setting: [(rate, 1), (rate, 2)]),
            QuotaEntry(of: [("user", "e")], setting: [(rate, 1), ("x", 2)]),
            QuotaEntry(of: [("user", "f")], setting: [(rate, 1), ("consumer_byte_rate", 0)]),
        ]
        for validateOnly in [true, false] {
            request.validateOnly = validateOnly
            let entries = try cluster.ask(request, version: 1).entries
            let invalid = ErrorCode.invalidRequest.rawValue
            expectEqual(entries.map(\.errorCode), [0, 0] + Array(repeating: invalid, count: 5))
            expectEqual(cluster.machine(1).image.quotas.count, (validateOnly ? 0 : 2))
        }
        request.entries = [QuotaEntry(of: [("user", "a")], setting: [(rate, nil)])]
        _ = try cluster.ask(request, version: 0)
        var users = DescribeClientQuotasRequest.ComponentData()
        (users.entityType, users.matchType, users.match) = ("user", 2, nil)
        var describe = DescribeClientQuotasRequest()
        describe.components = [users]
        for (strict, values) in [(false, [2.5, 7]), (true, [2.5])] {
            describe.strict = strict
            let entries = try cluster.ask(describe, version: 1).entries
            expectEqual(entries?.flatMap { $0.values.map(\.value) }.sorted(), values)
        }
    }

    @Test func `a node that was down gets users and ACLs from a snapshot`() throws {
        let cluster = try cluster(snapshotRecords: 20) { $0.bootstrapUser = Self.root("secret") }
        cluster.machine(3).kill()
        _ = try cluster.ask(AlterUserScramCredentialsRequest(setting: ["alice"]), version: 0)
        for _ in 0..<10 {
            _ = try cluster.ask(
                CreateAclsRequest(of: (0..<8).map { Self.acl("u\($0)") }),
                version: 3
            )
        }
        _ = cluster.simulation.run(for: .seconds(2))
        expectTrue(try cluster.metadataLog(on: leader(of: cluster)).start > 0)
        let records = cluster.machine(1).image.security.records
        expectEqual(records.count, 12)
        cluster.machine(1).kill()
        for machine in [cluster.machine(1), cluster.machine(3)] { machine.start() }
        for machine in cluster.machines {
            try machine.waitReady()
            expectEqual(machine.image.security.records, records)
        }
    }

    @Test func `not even a super user can fetch the log that holds the credentials`() throws {
        let cluster = try cluster(1) { $0.bootstrapUser = Self.root("secret") }
        let request = FetchRequest(InternalTopic.clusterMetadata.rawValue, 0, from: 0)
        let partition = try cluster.ask(request, version: 11).responses[0].partitions[0]
        expectEqual(partition.errorCode, ErrorCode.unknownTopicOrPartition.rawValue)
    }

    // MARK: The bootstrap user

    @Test(arguments: 1...sized(1, full: 3) as ClosedRange<UInt64>)
    func `no node is ready before its bootstrap user exists`(seed: UInt64) throws {
        let cluster = try NodeCluster(seed: seed, starts: false) {
            $0.bootstrapUser = Self.root("of node \($0.broker.nodeID)")
        }
        for machine in cluster.machines { machine.start() }
        try cluster.eventually("all nodes are ready") {
            expectTrue(cluster.up.allSatisfy { $0.image.users.isBootstrapUser("root") })
            return cluster.up.count == 3
        }
        let stored = cluster.machine(1).image.users.credentials(of: "root")
        expectTrue((1...3).contains { Self.root("of node \($0)").credentials == stored })
        expectTrue(cluster.up.allSatisfy { $0.image.users.credentials(of: "root") == stored })
    }

    @Test func `a restart neither resets the bootstrap user nor brings it back`() throws {
        let cluster = try cluster(1) { $0.bootstrapUser = Self.root("first") }
        let machine = cluster.machine(1)
        let steps = [
            AlterUserScramCredentialsRequest(setting: ["root"]),
            AlterUserScramCredentialsRequest(setting: [], deleting: [("root", .sha512)]),
            AlterUserScramCredentialsRequest(setting: [], deleting: [("root", .sha256)]),
        ]
        for step in steps {
            try expectEqual(cluster.ask(step, version: 0).results.map(\.errorCode), [0])
            let records = machine.image.security.records
            machine.kill()
            machine.start()
            try machine.waitReady()
            expectEqual(machine.image.security.records, records)
        }
        #expect(machine.image.users.isEmpty)
    }

    @Test func `at level 1 changes are refused, and the bootstrap user follows the upgrade`() throws
    {
        let cluster = try cluster {
            $0.bootstrapUser = $0.broker.nodeID == 1 ? Self.root("secret") : nil
            $0.broker.maxFeatureLevel = .initial
        }
        func upgrade(_ machine: Machine) throws {
            try machine.stop()
            machine.support(.level2)
            machine.start()
            try machine.waitReady()
        }
        try upgrade(cluster.machine(1))
        let result = try cluster.ask(CreateAclsRequest(of: [Self.acl("a")]), version: 3).results[0]
        expectEqual(result.errorMessage?.contains("needs level 2"), true)
        expectTrue(cluster.up.allSatisfy { $0.image.security.records.isEmpty })
        for machine in cluster.machines.dropFirst() { try upgrade(machine) }
        try cluster.eventually("the user exists") {
            cluster.up.allSatisfy { $0.image.users.isBootstrapUser("root") }
        }
    }
}
