import Security
import Synchronization
import TestSupport
import Testing

@testable import Admin

private final class Started: Sendable {
    let count = Mutex(0)
}

private struct NumberedChain: PresentedChain {
    let number: UInt8
}

/// The token `good` is `app`'s and `later` cannot be checked; the certificate 1 is `machine`'s.
private struct ScriptedLogins: ApplicationLogins {
    var takesTokens = true
    var tokensNeedCertificate = false
    var takesCertificates = true

    func logIn(token: [UInt8], certificate: (any PresentedChain)?) -> ApplicationLogin {
        switch String(decoding: token, as: UTF8.self) {
        case "good": .accepted(Principal(user: "app"))
        case "later": .unavailable(reason: "no keys")
        default: .rejected(user: nil, reason: "expired")
        }
    }

    func logIn(certificate: any PresentedChain) -> ApplicationLogin {
        (certificate as? NumberedChain)?.number == 1
            ? .accepted(Principal(user: "machine")) : .rejected(user: nil, reason: "untrusted")
    }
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
    private let access = ScriptedAccess()

    /// The principal, or the status of a refusal.
    private func logIn(
        _ header: String? = nil,
        certificate: UInt8? = nil,
        users: AdminUsers = .required,
        _ applications: ScriptedLogins = ScriptedLogins()
    ) async -> String {
        let routes = RegistryRoutes(
            token: AdminToken(Self.adminToken),
            users: users,
            applications: applications,
            hosts: AllowedHosts()
        )
        routes.publish(EchoingRegistry(), access: access)
        var request = AdminRequest(method: "GET", path: "/subjects", authorization: header)
        request.certificate = certificate.map { NumberedChain(number: $0) }
        guard case .asking(let ask) = routes.respond(request) else { return "not asked" }
        let response = await ask()()
        return response.status == 200 ? response.body : "\(response.status)"
    }

    @Test func `is decided by the header, and without one by the certificate`() async {
        await expectEqual(logIn(certificate: 1), "User:machine")
        await expectEqual(logIn("bearer  good", certificate: 1), "User:app")
        await expectEqual(logIn("Bearer \(Self.adminToken)", certificate: 1), "Token:admin")
        await expectEqual(logIn("Basic dTpwYXNzOndvcmQ=", certificate: 2), "User:u")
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
        let queue = LoginQueue()
        let (gate, opening) = AsyncStream.makeStream(of: Void.self)
        let opened = Task { for await _ in gate {} }
        let started = Started()
        let accepted = ApplicationLogin.accepted(.anonymous)
        await withTaskGroup(of: ApplicationLogin.self) { group in
            for _ in 0...LoginQueue.limitPerHost {
                group.addTask {
                    await queue.run(for: "a") {
                        started.count.withLock { $0 += 1 }
                        await opened.value
                        return accepted
                    }
                }
            }
            let first = await group.next()
            expectEqual(first, .unavailable(reason: "96 logins of this address are waiting"))
            await expectEqual(queue.run(for: "b") { accepted }, accepted)
            let running = started.count.withLock { $0 }
            #expect(running <= LoginQueue.runningPerHost)
            opening.finish()
            for await result in group { expectEqual(result, accepted) }
        }
        let total = started.count.withLock { $0 }
        expectEqual(total, LoginQueue.limitPerHost)
    }

    @Test func `takes nothing that no listener takes`() async {
        let none = ScriptedLogins(takesTokens: false, takesCertificates: false)
        await expectEqual(logIn("Bearer good", none), "401")
        await expectEqual(logIn(certificate: 1, none), "401")
    }
}
