import Authentication
import Bytes
import Cryptography
import Platform
import Security
import Synchronization
import TestSupport
import Testing

@testable import Admin

struct RememberedPasswordsTests {
    private let access = ScriptedAccess()
    private let clock = ScriptedClock()
    private let passwords: RememberedPasswords
    private let routes = AdminRoutes(token: nil, users: .required)
    private let source = LoginClaim.Source(host: "192.0.2.1", user: Array("operator".utf8))

    init() {
        passwords = RememberedPasswords(random: SecureRandom(key: [1]), clock: clock)
        routes.publish(ScriptedView(), access: access)
    }

    private func status(
        _ pair: String = "operator:pass:word",
        from host: String = "192.0.2.1"
    ) async -> Int {
        let header = "Basic " + Base64.standard.encode(Array(pair.utf8))
        let request = AdminRequest(
            method: "GET",
            path: "/metrics",
            authorization: header,
            clientHost: host
        )
        return await routes.respond(request).response().status
    }

    private func verify() async -> PasswordVerifier.Verdict {
        await passwords.verify(Array("pass:word".utf8), of: source, with: access).0
    }

    private func matches(_ password: String) -> Bool {
        let fingerprint = access.credentialFingerprint(of: "operator")
        return passwords.matches(
            passwords.digest(of: Array(password.utf8), fingerprint: fingerprint),
            of: source
        )
    }

    @Test func `many requests cost one slow check for each address and user`() async {
        for _ in 0..<20 {
            await expectEqual(status(), 200)
            await expectEqual(status(from: "192.0.2.2"), 200)
            await expectEqual(status("reader:pass:word"), 200)
        }
        expectEqual(access.slowChecks, 3)
    }

    @Test func `each wrong password costs a slow check, and costs the right one none`() async {
        await expectEqual(status(), 200)
        for guess in 0..<5 {
            await expectEqual(status("operator:\(guess)"), 401)
            await expectEqual(status(), 200)
        }
        expectEqual(access.slowChecks, 6)
    }

    @Test(arguments: ["new", nil])
    func `a password stops working when it is changed or its user is deleted`(new: String?) async {
        await expectEqual(status(), 200)
        access.password.withLock { $0 = new }
        await expectEqual(status(), 401)
        await expectEqual(status("operator:new"), new == nil ? 401 : 200)
    }

    @Test func `a new wrong password pauses the fast check, and a repeated one does not`() async {
        await expectEqual(verify(), .accepted)
        expectTrue(matches("pass:word"))
        expectTrue(!matches("old"))
        clock.advance(by: RememberedPasswords.pause.rawValue - 1)
        expectTrue(!matches("pass:word"))
        clock.advance(by: 1)
        expectTrue(!matches("old"))
        expectTrue(matches("pass:word"))
        expectTrue(!matches("guess"))
        expectTrue(!matches("pass:word"))
    }

    @Test func `a password is checked anew after its lifetime, however often it is used`() async {
        var checks: [Int] = []
        for step in [0, RememberedPasswords.lifetime - 1, 1] {
            clock.advance(by: step.rawValue)
            await expectEqual(verify(), .accepted)
            checks.append(access.slowChecks)
        }
        expectEqual(checks, [1, 1, 2])
    }

    @Test func `beyond the limit a password is accepted, and not remembered until others expire`()
        async
    {
        for host in 0..<RememberedPasswords.limit {
            passwords.remember([1], of: .init(host: "\(host)"))
        }
        await expectEqual(verify(), .accepted)
        expectTrue(!matches("pass:word"))
        expectTrue(passwords.matches([1], of: .init(host: "0")))
        clock.advance(by: RememberedPasswords.lifetime.rawValue)
        await expectEqual(verify(), .accepted)
        expectTrue(matches("pass:word"))
    }
}
