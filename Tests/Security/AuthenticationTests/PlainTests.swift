import Platform
import Security
import Synchronization
import TestSupport
import Testing

@testable import Authentication

@Suite struct PlainTests {
    /// Runs what it is given at once, unless it is held.
    private final class HeldWorker: Worker, @unchecked Sendable {
        // Unchecked: the superclass is; the state is behind a lock.
        private let held = Mutex<[@Sendable () -> Void]?>(nil)

        func hold() { held.withLock { $0 = [] } }

        func release() { for body in held.withLock({ $0.take() }) ?? [] { body() } }

        override func execute(_ body: @escaping @Sendable () -> Void) {
            if held.withLock({ $0?.append(body) }) == nil { body() }
        }
    }

    private final class CountingUsers: CredentialSource {
        let users: FixedUsers
        let lookups = Atomic(0)

        init(_ users: FixedUsers) { self.users = users }

        var decoyKey: [UInt8] { users.decoyKey }

        func credential(of user: String, _ mechanism: ScramMechanism) -> ScramCredential? {
            lookups.add(1, ordering: .relaxed)
            return users.credential(of: user, mechanism)
        }

        func sampleCredential(_ mechanism: ScramMechanism) -> ScramCredential? {
            users.sampleCredential(mechanism)
        }
    }

    private func respond(
        to message: String,
        users: any CredentialSource = FixedUsers.example
    ) async
        -> SaslStep
    {
        let verifier = PasswordVerifier(users: users, worker: HeldWorker())
        return await PlainServer(verifier: verifier, host: "a").respond(to: bytes(message))
    }

    @Test func `a password matches a credential of either mechanism`() async {
        let users = FixedUsers([("a", "one", .sha256), ("b", "two", .sha512)])
        await expectEqual(respond(to: "\0a\0one", users: users).user, "a")
        await expectEqual(respond(to: "b\0b\0two", users: users).user, "b")
        await expectEqual(respond(to: "\0a\0two", users: users).failure?.reason, "wrong password")
    }

    @Test func `an unknown user costs the same hashes and gets the same message`() async {
        let users = CountingUsers(FixedUsers([("a", "one", .sha256)]))
        let wrong = await respond(to: "\0a\0two", users: users).failure
        expectEqual(users.lookups.exchange(0, ordering: .relaxed), 2)
        let unknown = await respond(to: "\0b\0one", users: users).failure
        expectEqual(users.lookups.exchange(0, ordering: .relaxed), 2)
        expectEqual(wrong?.message, "Authentication failed: Invalid username or password")
        expectEqual(unknown?.message, wrong?.message)
        expectEqual(unknown?.reason, "unknown user")
    }

    // CVE-2017-12610.
    @Test func `the authorization id must be the user`() async {
        await expectEqual(
            respond(to: "admin\0user\0pencil"),
            .failed(.otherAuthorizationID(user: "user"))
        )
    }

    @Test(arguments: ["", "pencil", "user\0pencil", "\0\0pencil", "\0user\0", "\0user\0pencil\0"])
    func `a malformed message fails without being quoted`(_ message: String) async throws {
        let failure = try unwrap(await respond(to: message).failure)
        #expect(failure.reason.hasPrefix("malformed") && !"\(failure)".contains("pencil"))
    }

    @Test func `a password with NUL appended is another password`() async {
        let verifier = PasswordVerifier(users: FixedUsers.example, worker: HeldWorker())
        let verdict = await verifier.verify(user: "user", password: bytes("pencil\0"), from: "a")
        #expect(verdict != .accepted)
    }

    @Test func `the queue is bounded per address and in all, and drains`() async {
        let worker = HeldWorker()
        let users = FixedUsers([("user", "pencil", .sha256)], iterations: 1)
        let verifier = PasswordVerifier(users: users, worker: worker)
        let verify: @Sendable (Int) async -> PasswordVerifier.Verdict = { host in
            await verifier.verify(user: "user", password: bytes("pencil"), from: "\(host)")
        }
        // Each of these tasks is in the queue by the time that it is returned.
        func fill(_ host: Int) -> [Task<PasswordVerifier.Verdict, Never>] {
            (0..<PasswordVerifier.maxPendingPerHost).map { _ in
                Task.immediate { await verify(host) }
            }
        }
        worker.hold()
        var waiting = fill(0)
        let overHostLimit = Task.immediate { await verify(0) }
        let hosts = PasswordVerifier.maxPending / PasswordVerifier.maxPendingPerHost
        waiting += (1..<hosts).flatMap(fill)
        let overLimit = Task.immediate { await verify(hosts) }
        worker.release()
        await expectEqual(overHostLimit.value, .busy)
        await expectEqual(overLimit.value, .busy)
        for task in waiting { await expectEqual(task.value, .accepted) }
        await expectEqual(verify(0), .accepted)
    }
}
