import Authentication
import Bytes
import ClusterMetadata
import Cryptography
import KafkaMessages
import ObjectStorage
import Platform
import Security
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Backup
@testable import Broker
@testable import ControlPlane
@testable import NodeCore

/// Users, ACLs and quotas in recovery points.
struct SecurityRestoreTests {
    private static let key = EncryptionKey(Array(0..<32))
    private static let otherKey = EncryptionKey(Array(1...32))

    private func cluster(
        _ count: Int,
        key: EncryptionKey?,
        password: String
    ) throws -> TieredCluster {
        let user = BootstrapUser(
            name: "first-admin",
            password: Array(password.utf8),
            salts: SecureRandom(key: Array(password.utf8))
        )
        return try TieredCluster(count, brokerConfigs: ["log.remote.storage.enable": "true"]) {
            $0.objectStorage?.recoveryIntervalMilliseconds = 2_000
            $0.objectStorage?.encryptionKey = key
            $0.broker.authorization.isEnabled = true
            $0.broker.authorization.superUsers = [.anonymous]
            $0.bootstrapUser = user
        }
    }

    /// The store of a cluster with two users, an ACL and quotas, and that cluster's metadata.
    private func saved(key: EncryptionKey?) throws -> ([String: ByteSlice], MetadataImage) {
        let old = try cluster(1, key: key, password: "old")
        var quotas = AlterClientQuotasRequest()
        quotas.entries = [
            .init(
                of: [("user", nil)],
                setting: [("producer_byte_rate", 1e6), ("controller_mutation_rate", 50)]
            ), .init(of: [("ip", "10.0.0.1")], setting: [("connection_creation_rate", 5)]),
        ]
        let acl = AclBinding(.deny, Principal(user: "*"), .write, on: .topic, "orders")
        _ = try old.nodes.ask(quotas, version: 1)
        _ = try old.nodes.ask(CreateAclsRequest(of: [acl]), version: 3)
        _ = try old.nodes.ask(AlterUserScramCredentialsRequest(setting: ["a-reader"]), version: 0)
        try old.nextPoint()
        let image = old[1].image
        try #require(image.security.recordCount == 8)
        let secrets = image.users.names.flatMap { name in
            [Array(name.utf8)]
                + image.users.credentials(of: name).flatMap {
                    [$0.salt, $0.storedKey, $0.serverKey]
                }
        }
        for (name, object) in old.store.objects {
            expectTrue(secrets.allSatisfy { object.array.firstRange(of: $0) == nil }, "in \(name)")
        }
        return (old.store.objects, image)
    }

    private func empty(
        _ count: Int,
        key: EncryptionKey?,
        objects: [String: ByteSlice]
    ) throws -> TieredCluster {
        let new = try cluster(count, key: key, password: "new")
        try new.destroy()
        new.store.objects = objects
        return new
    }

    @Test func `with the key a restored node serves with the users, ACLs and quotas`() throws {
        let (objects, image) = try saved(key: Self.key)
        let new = try empty(3, key: Self.key, objects: objects)
        for machine in new.nodes.machines { try new.prepare(machine, key: Self.key) }
        for machine in new.nodes.machines { machine.start() }
        try new.nodes.eventually("all nodes are ready") {
            expectTrue(
                new.nodes.up.allSatisfy { $0.image.security.records == image.security.records }
            )
            return new.nodes.up.count == 3
        }
        expectTrue(image.beganAtLevel6)
        expectTrue(new.nodes.up.allSatisfy { $0.image.beganAtLevel6 })
    }

    @Test(arguments: [true, false])
    func `without a key only the users are missing, and the bootstrap user is new`(
        wasEncrypted: Bool
    ) throws {
        let (objects, image) = try saved(key: wasEncrypted ? Self.key : nil)
        let new = try empty(1, key: nil, objects: objects)
        let plan = try new.prepare(new[1])
        expectEqual(plan.users, (wasEncrypted ? .needsKey : .notSaved))
        expectEqual(plan.userCount, 2)
        try new.start(new.nodes.machines)
        let restored = new[1].image
        expectEqual(restored.withoutUsers.security.records, image.withoutUsers.security.records)
        expectEqual(restored.users.names, ["first-admin"])
        expectTrue(restored.users.isBootstrapUser("first-admin"))
        #expect(
            restored.users.credentials(of: "first-admin")
                != image.users.credentials(of: "first-admin")
        )
    }

    @Test func `restored ACLs are enforced by a node that was not configured to`() throws {
        let (objects, image) = try saved(key: nil)
        let new = try empty(1, key: nil, objects: objects)
        new[1].changeBroker { $0.authorization = AuthorizationOptions() }
        try new.prepare(new[1])
        try new.start(new.nodes.machines)
        expectEqual(new[1].image.policies.cluster, image.policies.cluster)
        expectEqual(new[1].node?.admin.metadata.authorizer.enforcesAcls, true)
    }

    @Test func `a wrong or forgotten key is an error before the prefix is taken`() throws {
        let (objects, _) = try saved(key: Self.key)
        for (key, reason) in [(Self.otherKey, "another key"), (nil, "with its users")] {
            let new = try empty(1, key: key, objects: objects)
            let error = #expect(throws: RestoreError.self) {
                try new.prepare(new[1], key: Self.otherKey)
            }
            expectEqual(error?.description.contains("another key"), true)
            try new.prepare(new[1], key: Self.key)
            let failure = #expect(throws: RestoreError.self) { try new.start(new.nodes.machines) }
            expectEqual(failure?.description.contains(reason), true)
            expectEqual(new.store.objects.keys.sorted(), objects.keys.sorted())
        }
    }
}
