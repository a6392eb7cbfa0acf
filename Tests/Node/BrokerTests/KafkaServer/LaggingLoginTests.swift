import Authentication
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane

/// Logins at a node whose metadata is behind the leader's.
struct LaggingLoginTests {
    private enum Outcome: Sendable { case accepted, refused, closed }

    private let cluster: SaslCluster
    private let leader: Machine
    private let slow: Machine

    init() throws {
        cluster = try SaslCluster(3) { $0.failureDelayMilliseconds = 0 }
        (leader, slow) = try cluster.nodes.delayMetadata()
    }

    private static func logIn(
        _ client: TestClient,
        _ mechanism: SaslMechanism,
        _ user: String,
        _ password: String
    ) async -> Outcome {
        guard let last = try? await client.logIn(mechanism, user, password) else { return .closed }
        return last.errorCode == 0 ? .accepted : .refused
    }

    private func logIn(
        _ mechanism: SaslMechanism,
        _ user: String,
        _ password: String
    ) throws -> Outcome {
        try cluster.connect(to: slow.id) { client, _ in
            await Self.logIn(client, mechanism, user, password)
        }
    }

    /// Returns as soon as the leader has acknowledged the password.
    private func setPassword(of user: String, to password: String) throws {
        let credentials = NodeCluster.credentials(password, salt: "another salt")
        let records = credentials.map { SecurityRecord.credential(user: user, $0) }
        let command = MetadataCommand(.security(.alter(changes: [records], validateOnly: false)))
        let metadata = try unwrap(leader.node).admin.metadata
        try cluster.nodes.perform { _ in _ = try await metadata.write(command) }
        expectTrue(slow.image.users.credentials(of: user) != credentials)
    }

    @Test(arguments: ["alice", "newcomer"])
    func `PLAIN takes a new password at once`(user: String) throws {
        try setPassword(of: user, to: "new")
        try expectEqual(logIn(.plain, user, "new"), .accepted)
        try expectEqual(logIn(.plain, user, SaslCluster.password), .refused)
    }

    @Test(arguments: ["alice", "newcomer"])
    func `SCRAM has the client retry a new password, and then takes it`(user: String) throws {
        try setPassword(of: user, to: "new")
        try expectEqual(logIn(.scramSHA256, user, "new"), .closed)
        expectContains("\(cluster.audit.events)", "changed during the login")
        try expectEqual(logIn(.scramSHA256, user, "new"), .accepted)
        try expectEqual(logIn(.scramSHA256, user, SaslCluster.password), .refused)
    }

    @Test(arguments: [SaslMechanism.plain, .scramSHA256])
    func `only a wrong login waits for the leader, whether or not its user exists`(
        mechanism: SaslMechanism
    ) throws {
        let catchUp = try unwrap(slow.node).loginCatchUp
        func queries() throws -> Int { try cluster.nodes.perform { _ in await catchUp.queries } }
        try expectEqual(logIn(mechanism, "alice", SaslCluster.password), .accepted)
        try expectEqual(queries(), 0)
        try expectEqual(logIn(mechanism, "alice", "wrong"), .refused)
        try expectEqual(queries(), 1)
        try expectEqual(logIn(mechanism, "nobody", "wrong"), .refused)
        try expectEqual(queries(), 2)
    }

    @Test(arguments: [SaslMechanism.plain, .scramSHA256])
    func `a node that is cut off admits whom it knows, and refuses nobody for good`(
        mechanism: SaslMechanism
    ) throws {
        cluster.nodes.cutOff(slow.id)
        try expectEqual(logIn(mechanism, "alice", "wrong"), .closed)
        try expectEqual(logIn(mechanism, "nobody", "wrong"), .closed)
        expectEqual(cluster.audit.events.count { "\($0)".contains("may be out of date") }, 2)
        try expectEqual(logIn(mechanism, "alice", SaslCluster.password), .accepted)
    }

    @Test func `a flood of refusals asks the leader once per pause`() throws {
        let catchUp = try unwrap(leader.node).loginCatchUp
        let (confirmed, queries) = try cluster.nodes.perform { loop in
            var calls: [Task<Bool, Never>] = []
            for _ in 0..<500 {
                calls.append(Task(executorPreference: loop) { await catchUp.catchUp() })
                await loop.sleep(for: LoginCatchUp.pause / 100)
            }
            var confirmed = 0
            for call in calls where await call.value { confirmed += 1 }
            return (confirmed, await catchUp.queries)
        }
        expectEqual(confirmed, 500)
        #expect((2...7).contains(queries))
    }
}
