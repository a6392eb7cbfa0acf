import Authentication
import Cryptography
import Platform
import Security
import TestSupport
import Testing

@testable import Admin

struct ConsoleSessionsTests {
    private let sessions = ConsoleSessions(random: SecureRandom(key: [1]))

    private func begin(
        _ user: String,
        at now: Int64,
        by login: PortCaller.Login = .password(fingerprint: [7], hasCertificate: false)
    ) -> ConsoleSessions.Secrets {
        let identity = ClientIdentity(
            principal: Principal(user: user),
            host: "::1",
            listener: "admin"
        )
        let caller = PortCaller(login: login, identity: identity)
        return sessions.begin(.init(caller, now: MonotonicTime(now), wallMilliseconds: 1_000_000))
    }

    private func isValid(_ secrets: ConsoleSessions.Secrets, at now: Int64) -> Bool {
        sessions.use(secrets, now: MonotonicTime(now)) { _ in [7] } != nil
    }

    @Test func `a session ends when it is idle, and at its lifetime however busy`() {
        let (idle, busy) = (begin("a", at: 0), begin("a", at: 0))
        let step = ConsoleSessions.idleTimeout.rawValue - 1
        for now in stride(from: step, to: ConsoleSessions.lifetime.rawValue, by: Int(step)) {
            expectTrue(isValid(busy, at: now))
        }
        expectTrue(!isValid(idle, at: ConsoleSessions.idleTimeout.rawValue))
        expectTrue(!isValid(busy, at: ConsoleSessions.lifetime.rawValue))
    }

    @Test func `a changed password ends a session for good`() {
        let secrets = begin("a", at: 0)
        expectNil(sessions.use(secrets, now: 1) { _ in [8] })
        expectTrue(!isValid(secrets, at: 2))
    }

    @Test func `one user's logins displace only that user's sessions`() {
        let other = begin("other", at: 0)
        let own = (1...ConsoleSessions.limitPerPrincipal + 1).map { begin("a", at: Int64($0)) }
        expectTrue(isValid(other, at: 100))
        expectEqual(own.indices.filter { !isValid(own[$0], at: 100) }, [0])
    }

    @Test func `at the limit the session that was used longest ago ends`() {
        let all = (0...ConsoleSessions.limit).map { begin("user\($0)", at: Int64($0)) }
        expectEqual(all.indices.filter { !isValid(all[$0], at: 2_000) }, [0])
        expectEqual(Set(all.flatMap { [$0.cookie, $0.key] }).count, 2 * all.count)
    }

    @Test(
        arguments: [
            (PortCaller.Login.adminToken, 12 * 3_600), (.application(expiresAt: nil), 3_600),
            (.application(expiresAt: .max), 3_600), (.application(expiresAt: 1_060_000), 60),
            (.application(expiresAt: 999_999), 0),
            (.password(fingerprint: [7], hasCertificate: true), 3_600),
        ] as [(PortCaller.Login, Int64)]
    )
    func `a login whose changes the node cannot see lasts an hour, and no longer than its token`(
        login: PortCaller.Login,
        seconds: Int64
    ) {
        let (secrets, end) = (begin("a", at: 0, by: login), Int64.seconds(seconds))
        for now in stride(from: end - 1, through: 0, by: -Int(Int64.seconds(1_800))).reversed() {
            expectTrue(isValid(secrets, at: now))
        }
        expectTrue(!isValid(secrets, at: end))
    }
}
