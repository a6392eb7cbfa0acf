import Platform
import Security
import Synchronization
import TestSupport
import Testing

@testable import Admin

private final class Started: Sendable {
    let count = Mutex(0)
}

/// Responds with the caller's principal.
private struct EchoingRegistry: RegistryBackend {
    func respond(
        to request: AdminRequest,
        from client: ClientIdentity,
        holdsToken: Bool
    ) -> @Sendable () -> AdminResponse {
        { RegistryRoutes.response(200, json: "\(client.principal)") }
    }
}

struct `A login at the registry` {
    private static let adminToken = "0123456789abcdef"
    private let access = ScriptedAccess(ScriptedLogins())

    /// The principal, or the status of a refusal.
    private func logIn(
        _ header: String? = nil,
        certificate: UInt8? = nil,
        users: AdminUsers = .required,
        at other: ScriptedAccess? = nil
    ) async -> String {
        let routes = RegistryRoutes(
            .registry(
                token: AdminToken(Self.adminToken),
                users: users,
                on: ScriptedAccess.platform
            ),
            hosts: AllowedHosts()
        )
        routes.publish(EchoingRegistry(), access: other ?? access)
        var request = AdminRequest(method: "GET", path: "/subjects", authorization: header)
        request.certificate = certificate.map { NumberedChain(number: $0) }
        let response = await routes.respond(request).response()
        return response.status == 200 ? response.body : "\(response.status)"
    }

    @Test func `is decided by the header, and without one by the certificate`() async {
        await expectEqual(logIn(certificate: 1), "User:machine")
        await expectEqual(logIn("bearer  good", certificate: 1), "User:app")
        await expectEqual(logIn("Bearer \(Self.adminToken)", certificate: 1), "Token:admin")
        await expectEqual(logIn("Basic dTpwYXNzOndvcmQ=", certificate: 2), "User:u")
        await expectEqual(logIn("Negotiate Z29vZA==", certificate: 1), "User:app")
        #expect(access.events.isEmpty)
        await expectEqual(logIn("Bearer bad", certificate: 1), "401")
    }

    @Test func `that fails is delayed and audited`() async {
        await expectEqual(logIn("Bearer bad"), "401")
        await expectEqual(logIn("Bearer"), "401")
        await expectEqual(logIn(certificate: 2), "401")
        let delays = access.delays.load(ordering: .relaxed)
        expectEqual(delays, 3)
        expectEqual(access.events.count, 3)
    }

    @Test func `that cannot be checked is not called wrong`() async {
        await expectEqual(logIn("Bearer later"), "503")
        #expect(access.events.isEmpty)
    }

    @Test func `is anonymous only where a listener admits that`() async {
        await expectEqual(logIn(), "401")
        await expectEqual(logIn(certificate: 2, users: .optional), "User:ANONYMOUS")
        await expectEqual(logIn(certificate: 1, users: .optional), "User:machine")
        await expectEqual(logIn("Bearer bad", users: .optional), "401")
    }

    @Test func `waits behind a few of its address, up to a limit, and never behind others`() async {
        let limit = 96
        let (pending, gate, started) = (PendingLogins(limit: limit), Gate(), Started())
        await withTaskGroup(of: Bool?.self) { group in
            for _ in 0...limit {
                group.addTask {
                    await pending.run(LoginClaim(source: .init(host: "a"))) {
                        started.count.withLock { $0 += 1 }
                        await gate.wait()
                        return true
                    }
                }
            }
            await expectEqual(group.next(), .some(nil))
            await expectEqual(pending.run(LoginClaim(source: .init(host: "b"))) { true }, true)
            // That login has taken the place of one more.
            await expectEqual(group.next(), .some(nil))
            let running = started.count.withLock { $0 }
            #expect(running <= LoginLine<Int>.turnsPerHost)
            gate.open()
            for await result in group { expectEqual(result, true) }
        }
        let total = started.count.withLock { $0 }
        expectEqual(total, limit - 1)
    }

    @Test func `takes nothing that no listener takes`() async {
        let none = ScriptedAccess()
        await expectEqual(logIn("Bearer good", at: none), "401")
        await expectEqual(logIn("Negotiate Z29vZA==", at: none), "401")
        await expectEqual(logIn(certificate: 1, at: none), "401")
    }

    @Test func `needs the certificate that the listener requires with a password`() async {
        let (strict, header) = (
            ScriptedAccess(ScriptedLogins(kinds: [.password])), "Basic dTpwYXNzOndvcmQ="
        )
        await expectEqual(logIn(header, certificate: 1, at: strict), "User:u")
        await expectEqual(logIn(header, certificate: 2, at: strict), "401")
        await expectEqual(logIn(header, at: strict), "401")
        await expectEqual(logIn("Basic dTp4", certificate: 1, at: strict), "401")
    }
}
