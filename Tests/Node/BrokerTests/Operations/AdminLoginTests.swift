import Authentication
import ClusterMetadata
import Platform
import Security
import Simulator
import TestSupport
import Testing

@testable import Admin
@testable import Broker
@testable import ControlPlane
@testable import KafkaServer
@testable import Operations

struct `A login on the admin port` {
    @Test func `a wrong password is audited and refused late, whether or not its user exists`()
        throws
    {
        let audit = RecordedAudit()
        let cluster = try NodeCluster(1, seed: 1) { $0.auditSink = audit }
        let node = try unwrap(cluster.machine(1).node)
        let platform = try unwrap(cluster.machine(1).platform)
        let credential = Scram.credential(
            password: Array("right".utf8),
            salt: [UInt8](repeating: 1, count: 16),
            iterations: 4096,
            mechanism: .sha256
        )
        let change = MetadataCommand(
            .security(
                .alter(changes: [[.credential(user: "ada", credential)]], validateOnly: false)
            )
        )
        try cluster.perform { _ in _ = try await node.admin.metadata.write(change) }
        let access = NodeAdminAccess(
            authorizer: node.admin.metadata.authorizer,
            audit: node.audit,
            applications: try ListenerLogins(
                [],
                lendsPasswords: false,
                authenticator: nil,
                on: platform
            ),
            passwordWorker: platform.makeWorker(name: "admin-passwords"),
            catchUp: node.loginCatchUp,
            loop: platform.loops[0]
        )
        let logins = PortLogins.admin(token: nil, users: .required, on: platform)
        let request = AdminRequest(method: "GET", path: "/metrics", clientHost: "192.0.2.1")
        func logIn(_ user: String, _ password: String) throws -> (String?, isLate: Bool) {
            let began = platform.clock.monotonicNanoseconds
            let credentials = PortCredentials.password(
                user: Array(user.utf8),
                password: Array(password.utf8)
            )
            var outcome = logins.admit(credentials, of: request, access) { verdict in
                switch verdict {
                case .success(let caller): .now(.plain("\(caller.identity.principal)"))
                case .failure(let refusal): .now(.plain("\(refusal)"))
                }
            }
            if case .loggingIn(let check) = outcome {
                outcome = try cluster.perform { _ in await check()() }
            }
            let took = platform.clock.monotonicNanoseconds - began
            let body: String? = if case .now(let response) = outcome { response.body } else { nil }
            return (body, took >= NodeAdminAccess.failureDelayNanoseconds.rawValue)
        }
        expectTrue(try logIn("ada", "right") == ("User:ada", false))
        expectTrue(try logIn("ada", "wrong") == ("rejected", true))
        expectTrue(try logIn("eve", "right") == ("rejected", true))
        expectEqual(
            audit.events.map(\.details),
            [
                .loginFailed(user: "ada", mechanism: "Basic", reason: "wrong password"),
                .loginFailed(user: "eve", mechanism: "Basic", reason: "unknown user"),
            ]
        )
    }
}
